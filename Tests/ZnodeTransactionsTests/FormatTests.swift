import CoreTypes
import Foundation
import Testing
import ZooKeeperWire

@testable import ZnodeTransactions

@Suite("Formats of views and transactions")
struct FormatTests {
    @Test("commits, ranges, pages, claims and views have the documented bytes")
    func golden() throws {
        let children = ChildSet(createCount: 3, count: 2, digest: 0x0102_0304_0506_0708)
        var request = CommitRequest()
        request.reads = zip(["/a", "/b", "/c"], [ReadCondition.Presence.absent, .persistent, .ephemeral]).map {
            (Array($0.utf8), ReadCondition($1))
        }
        request.reads[1].condition.content = .bytes([120])
        request.reads[1].condition.children = children
        request.reads[2].condition.content = .modified(9)
        request.writes = [(Array("/c".utf8), .delete)]
        let range = ChildRange(after: [97], limit: 5, isDescending: true, detail: .data)
        let page = ViewedPage(
            children: [([97], nil), ([98], ViewedZnode(data: [120], children: children, stat: Stat()))], resumeKey: [98]
        )
        let claim = request.claim(conflicts: [])
        for read in request.reads { #expect(request.claim(conflicts: [read.path]).starts(with: read.path)) }
        var checks = CommitRequest()
        checks.ranges = [(Array("/a".utf8), RangeCondition(after: [97], before: nil))]
        checks.stats = [(Array("/b".utf8), nil), (Array("/c".utf8), Stat())]
        var changes = ChangePage(.ok, position: FeedPosition(zxid: 1), newestZxid: 2)
        changes.history = ClusterID(Identifier128(high: 1, low: 2)).history
        let encoders: [(ByteBuilder) -> Void] = [
            request.encode, range.encode, page.encode, { $0.append(claim.span.bytes) }, checks.encode,
            OpenedView(id: 1, zxid: 2, history: 3, checksRanges: true).encode, changes.encode,
            ChildSelection.range(range).encode, ChildSelection.named([[97], [98, 99]]).encode,
        ]
        let lines = encoders.map { encode in
            let bytes = ByteBuilder()
            encode(bytes)
            return [UInt8](copying: bytes.bytes).map { String(format: "%02x", $0) }.joined() + "\n"
        }
        let file = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "Golden/records.txt")
        #expect(try String(contentsOf: file, encoding: .utf8) == lines.joined())
    }

    @Test(
        "a malformed condition is an error",
        arguments: [[], [3, 0, 0], [1, 3, 0], [1, 1, 127, 0, 0, 0], [1, 0, 1]] as [[UInt8]])
    func malformed(bytes: [UInt8]) {
        #expect(throws: JuteError.self) {
            var reader = JuteReader(bytes.span.bytes)
            return try ReadCondition(from: &reader)
        }
    }
}
