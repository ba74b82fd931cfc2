import Testing

@testable import BenchmarkSupport

@Suite("etcd messages")
struct EtcdMessagesTests {
    private let messages: EtcdMessages

    init() throws { messages = EtcdMessages(try KeySpace(root: "b", keyCount: 9, depth: 2), valueByteCount: 8) }

    private func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

    /// Returns a range response at revision 9.
    private func range(key: String = "/b/k00000007", value: String = "00000007") -> ProtobufMessage {
        ProtobufMessage(bytes: bytes("\n\u{2}\u{18}\u{9}\u{12}\u{18}\n\u{C}\(key)\u{2A}\u{8}\(value)")[...])
    }

    @Test("a get contains only its key, and a set also contains a value")
    func requests() {
        #expect(messages.request(key: 7, isRead: true) == bytes("\n\u{C}/b/k00000007"))
        #expect(messages.request(key: 7, isRead: false) == bytes("\n\u{C}/b/k00000007\u{12}\u{8}00000007"))
    }

    @Test("a response with the wrong key, the wrong value or a stale revision is rejected")
    func answers() throws {
        #expect(try messages.check(range(), key: 7, isRead: true, known: 9) == 9)
        for wrong in [range(key: "/b/k00000006"), range(value: "00000006"), ProtobufMessage(bytes: [])] {
            #expect(throws: BenchmarkError.self) { try messages.check(wrong, key: 7, isRead: true, known: 0) }
        }
        #expect(throws: BenchmarkError.self) { try messages.check(range(), key: 7, isRead: true, known: 10) }
        #expect(throws: BenchmarkError.self) { try messages.check(range(), key: 7, isRead: false, known: 9) }
    }

    @Test("a member is the leader if it reports its own ID as the leader's")
    func states() throws {
        let states = try [5, 6, 0].map { try EtcdMessages.state(ProtobufMessage(bytes: [10, 2, 16, 5, 32, $0])) }
        #expect(states == ["leader", "follower", "looking"])
    }

    @Test("multi-byte varints and lengths are encoded and decoded")
    func longNumbers() throws {
        var bytes: [UInt8] = [8, 0x96, 1]
        ProtobufMessage.append(field: 2, [UInt8](repeating: 1, count: 300), to: &bytes)
        #expect(bytes[3..<6] == [0x12, 0xAC, 2])
        #expect(try ProtobufMessage(bytes: bytes[...]).number(1) == 150)
        #expect(try ProtobufMessage(bytes: bytes[...]).part(2).bytes.count == 300)
    }

    @Test("a malformed message is rejected", arguments: [[8], [8, 0x80], [10, 2, 0], [13, 0]] as [[UInt8]])
    func broken(bytes: [UInt8]) {
        #expect(throws: BenchmarkError.self) { try ProtobufMessage(bytes: bytes[...]).number(9) }
    }
}
