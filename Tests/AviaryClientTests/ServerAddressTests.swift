import AviaryClient
import Testing

@Suite("Connect strings")
struct ServerAddressTests {
    @Test("connect strings are parsed as ZooKeeper's clients parse them")
    func parsed() throws {
        #expect(
            try ServerAddress.parse("a:1,b:65535, c") == [.init("a", port: 1), .init("b", port: 65_535), .init("c")])
        #expect(
            try ServerAddress.parse("[::1]:2182,fe80::1,[::2]").map(\.description) == [
                "[::1]:2182", "[fe80::1]:2181", "[::2]:2181",
            ])
    }

    @Test(
        "an invalid server address is rejected",
        arguments: ["", ",", "a:1,", ":2181", "a:0", "a:65536", "a:x", "a/b:1", "[::1", "[::1]2181", "a b:1"])
    func refused(text: String) {
        do throws(AviaryError) {
            _ = try ServerAddress.parse(text)
            Issue.record("taken: \(text)")
        } catch {
            #expect(error.code == .badArguments && error.message.contains("invalid server address"))
        }
    }
}
