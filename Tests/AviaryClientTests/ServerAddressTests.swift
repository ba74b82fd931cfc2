import AviaryClient
import Testing

@Suite("Connect strings")
struct ServerAddressTests {
    @Test("servers are read as ZooKeeper's clients read them")
    func parsed() throws {
        #expect(
            try ServerAddress.parse("a:1,b:65535, c") == [.init("a", port: 1), .init("b", port: 65_535), .init("c")])
        #expect(
            try ServerAddress.parse("[::1]:2182,fe80::1,[::2]").map(\.description) == [
                "[::1]:2182", "[fe80::1]:2181", "[::2]:2181",
            ])
    }

    @Test(
        "what is no server is named",
        arguments: ["", ",", "a:1,", ":2181", "a:0", "a:65536", "a:x", "a/b:1", "[::1", "[::1]2181", "a b:1"])
    func refused(text: String) {
        do throws(AviaryError) {
            _ = try ServerAddress.parse(text)
            Issue.record("taken: \(text)")
        } catch {
            #expect(error.code == .badArguments && error.message.contains("is no server"))
        }
    }
}
