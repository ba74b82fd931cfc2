import CoreTypes
import PosixIO
import ReplicaEngine
import SystemPackage
import TestSupport
import Testing

@testable import DirectoryTools
@testable import ZooKeeperMigration

/// The bytes of a file of hexadecimal digits and white space.
func goldenBytes(_ name: String) throws -> [UInt8] {
    let path = FilePath(#filePath).removingLastComponent().appending("Golden/\(name)")
    let text = String(decoding: try RealFileSystem().readFile(path, byteCountMax: 4_096), as: UTF8.self)
    let digits = text.compactMap(\.hexDigitValue)
    return stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] * 16 + digits[$0 + 1]) }
}

@Suite("Cutover from ZooKeeper")
struct CutoverTests {
    private let three = ZooKeeperQuorum(voters: [1, 2, 3], needsAll: false)

    /// Zxids are written as 100 times the epoch plus the counter.
    private func zxid(_ short: Int) -> Zxid { Zxid(rawValue: UInt64((short / 100) << 32 + short % 100)) }

    private func tail(_ server: Int, epoch: Int, _ log: [Int], snapshot: Int = 0) async throws -> ZooKeeperTail {
        var found: ZooKeeperTail?
        try await withScratchDirectory { scratch in
            let files = try ZooKeeperFiles("\(scratch)/zookeeper")
            try files.writeLog(log.map { zxid($0).wireValue })
            try files.writeSnapshot(zxid: Int(zxid(snapshot).rawValue), [])
            try files.write("currentEpoch", text: "\(epoch)")
            found = try ZooKeeperTail(of: .init(files.folder, logSource: nil), isStandalone: false, byteCount: 4_096)
        }
        var tail = try #require(found)
        (tail.server, tail.quorum) = (server, three)
        return tail
    }

    /// The missing zxids, or the refusal.
    private func plan(_ tails: [ZooKeeperTail], at position: Int, known: ZooKeeperQuorum? = nil, now: Int64 = 0)
        -> String
    {
        do throws(EngineError) {
            let plan = try CutoverPlan(
                tails, known: [known ?? three], position: zxid(position), digest: ZooKeeperDigest(),
                now: WallClockTime(rawValue: now))
            return "\(plan.missing.map { $0.zxid.epoch * 100 + $0.zxid.counter })"
        } catch {
            return error.description
        }
    }

    @Test("a later currentEpoch wins over a longer log")
    func order() async throws {
        let (deposed, short) = (try await tail(1, epoch: 1, [101, 102, 103]), try await tail(2, epoch: 1, [101]))
        let elected = try await tail(3, epoch: 2, [101, 102])
        #expect(plan([deposed, short], at: 101) == "[102, 103]")
        #expect(plan([deposed, elected], at: 101) == "[102]")
        // ZooKeeper may write currentEpoch before it logs the transactions of the sync.
        let syncing = try await tail(2, epoch: 2, [101])
        #expect(plan([syncing, try await tail(1, epoch: 2, [102, 103])], at: 101) == "[102, 103]")
        #expect(plan([elected, deposed], at: 200) == "[]")
        #expect(plan([deposed, elected], at: 103).contains("another history"))
        #expect(plan([deposed, short], at: 200).contains("ends at"))
    }

    @Test("only fresh tails from a quorum of voters count")
    func quorum() async throws {
        let (one, two) = (try await tail(1, epoch: 1, [101]), try await tail(2, epoch: 1, [101]))
        let observer = try await tail(4, epoch: 1, [101])
        #expect(plan([one, one, observer], at: 101).contains("servers 2, 3"))
        #expect(plan([one, two], at: 101, known: .init(voters: [2, 4, 5], needsAll: false)).contains("servers 4, 5"))
        #expect(plan([one, two], at: 101, known: .init(voters: [1, 2, 3], needsAll: true)).contains("servers 3"))
        #expect(plan([one, two], at: 101, now: 400_000).contains("may have run since"))
        await #expect(throws: EngineError.self) { try await tail(3, epoch: 0, [101]) }
    }

    @Test("a log is not trusted across a snapshot from a leader", arguments: [102, 105, 200, 202])
    func gaps(snapshot: Int) async throws {
        let tails = [
            try await tail(1, epoch: 2, [101, 102, 201], snapshot: snapshot), try await tail(2, epoch: 1, [101]),
        ]
        #expect(plan(tails, at: 101).contains(snapshot == 102 ? "[102, 201]" : "begins after"))
    }

    @Test("a copy that differs from ZooKeeper's digest never becomes a data directory", arguments: [false, true])
    func digest(isApplied: Bool) async throws {
        try await withScratchDirectory { scratch in
            let files = try ZooKeeperFiles("\(scratch)/zookeeper")
            try files.writeSnapshot(zxid: 1, [])
            let (new, feed) = (NewDirectory("\(scratch)/new", logDirectory: nil), FollowFeed(byteCountMax: 4_096))
            let (copy, source) = (
                try FollowedDirectory(new, feed: feed), ZooKeeperDirectory(files.folder, logSource: nil)
            )
            let follower = ZooKeeperLogFollower(feed, after: nil, time: .zero, folder: new.followPath)
            try follower.poll(source)
            let create = { (bytes: ByteBuilder) in
                ZooKeeperFiles.create("/a", parentCount: 1)(bytes)
                for number in [ZooKeeperDigest.version, 0, 7] { bytes.append(bigEndian: number) }
            }
            try files.write("log.2", ZooKeeperFiles.log([(2, 1, create)]))
            if isApplied { try follower.poll(source) }
            try copy.advance()
            #expect((feed.status.digest == .differs) == isApplied)
            var tail = try ZooKeeperTail(of: source, isStandalone: true, byteCount: 1)
            tail.readAt = WallClock.now
            let error = #expect(throws: EngineError.self) { try copy.addTail(try copy.plan([tail], quorum: nil)) }
            #expect(error?.description.contains("digest") == true)
            try copy.advance()
            #expect(try (copy.tree().znode(at: Array("/a".utf8)) != nil) == isApplied)
            let (tree, offline) = (
                NewDirectory("\(scratch)/offline", logDirectory: nil), ZooKeeperImport([source], scratch: scratch)
            )
            #expect(try offline.run(into: tree) { _ in }.digest == .differs)
            // This accepts only an incomplete directory.
            try tree.refuseContents()
        }
    }

    @Test("a standalone copy drops what ZooKeeper has lost, and refuses a tail from before that")
    func truncation() async throws {
        try await withScratchDirectory { scratch in
            let files = try ZooKeeperFiles("\(scratch)/zookeeper")
            try files.writeSnapshot(zxid: 1, [])
            try files.writeLog([2, 3])
            let (new, feed) = (NewDirectory("\(scratch)/new", logDirectory: nil), FollowFeed(byteCountMax: 4_096))
            let copy = try FollowedDirectory(new, feed: feed)
            let source = ZooKeeperDirectory(files.folder, logSource: nil)
            let follower = ZooKeeperLogFollower(feed, after: nil, time: .zero, folder: new.followPath)
            for _ in 0..<2 { try follower.poll(source) }
            try copy.advance()
            var tail = try ZooKeeperTail(of: source, isStandalone: true, byteCount: 1)
            tail.readAt = WallClock.now
            #expect(try copy.plan([tail], quorum: nil).transactionCount == 0)
            try files.writeLog([2])
            #expect(throws: EngineError.self) { try follower.poll(source) }
            try follower.poll(source)
            try copy.advance()
            #expect(try copy.tree().znode(at: Array("/n3".utf8)) == nil)
            #expect(throws: tail.outdated) { try copy.plan([tail], quorum: nil) }
        }
    }

    @Test("a fence matches its golden file, and is not read as a log")
    func fence() async throws {
        try await withScratchDirectory { scratch in
            let files = try ZooKeeperFiles("\(scratch)/zookeeper")
            try files.writeLog([1, 2, 3])
            let source = ZooKeeperDirectory(files.folder, logSource: nil)
            let fence = ZooKeeperFence(in: source)
            let copies = ["1", "f"].map { String(repeating: $0, count: 32) }
            try fence.begin(copies: copies)
            try fence.place(copies: copies)
            let golden = FilePath(#filePath).removingLastComponent().appending("Golden/fence-1.txt")
            let texts = try [golden, FilePath(fence.name)].map {
                try RealFileSystem().readFile($0, byteCountMax: 4_096)
            }
            #expect(texts[0] == texts[1])
            let tail = try ZooKeeperTail(of: source, isStandalone: true, from: zxid(2))
            #expect(tail.records.map(\.zxid) == [zxid(2), zxid(3)])
            #expect(try fence.read() == (.fenced, copies))
            try fence.lift()
            #expect(try fence.read() == (.lifted, copies))
        }
    }

    @Test("a rehearsal tells copies apart at a zxid that they have passed")
    func rehearsal() async throws {
        var fingerprints: [UInt64?] = []
        for (pzxid, log) in [(1, [3]), (1, [3, 4]), (2, [3])] as [(Int64, [Int64])] {
            try await withScratchDirectory { scratch in
                let files = try ZooKeeperFiles("\(scratch)/zookeeper")
                try files.writeSnapshot(zxid: 2, [.init(path: "/p", pzxid: pzxid)])
                let new = NewDirectory("\(scratch)/new", logDirectory: nil)
                let feed = FollowFeed(byteCountMax: 4_096)
                let copy = try FollowedDirectory(new, feed: feed)
                let source = ZooKeeperDirectory(files.folder, logSource: nil)
                let follower = ZooKeeperLogFollower(feed, after: nil, time: .zero, folder: new.followPath)
                try follower.poll(source)
                try copy.advance()
                try files.writeLog(log)
                var tail = try ZooKeeperTail(of: source, isStandalone: true, from: try copy.mark())
                tail.readAt = WallClock.now
                #expect(try copy.rehearse([tail], quorum: nil, at: zxid(3)) == nil)
                try follower.poll(source)
                try copy.advance()
                fingerprints.append(try copy.rehearse([tail], quorum: nil, at: zxid(3)))
            }
        }
        #expect(fingerprints[0] == fingerprints[1] && fingerprints[0] != fingerprints[2])
    }

    @Test("a tail matches its golden file, and any changed byte is refused")
    func format() async throws {
        let (tail, golden) = (try await tail(1, epoch: 1, [101]), try goldenBytes("tail-1.txt"))
        #expect(tail.encoded == golden)
        try await withScratchDirectory { scratch in
            let files = try ZooKeeperFiles("\(scratch)/tails")
            func read(_ bytes: [UInt8]) throws -> [ZooKeeperTail] {
                let builder = ByteBuilder()
                builder.append(bytes.span.bytes)
                try files.write("tails", builder)
                return try ZooKeeperTail.all(in: FilePath("\(files.folder)/version-2/tails"))
            }
            #expect(try read(golden + golden) == [tail, tail])
            for index in golden.indices {
                var bytes = golden
                bytes[index] ^= 0x81
                #expect(throws: EngineError.self) { try read(bytes) }
            }
        }
    }
}
