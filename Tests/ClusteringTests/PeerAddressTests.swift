import Clustering
import Testing

@Suite("a peer's address")
struct PeerAddressTests {
    @Test(
        "detects loopback hosts",
        arguments: [
            ("127.0.0.1", true), ("127.9.9.9", true), ("::1", true), ("::ffff:127.0.0.1", true), ("localhost", true),
            ("10.0.0.1", false), ("::", false), ("::ffff:10.0.0.1", false), ("fe80::1", false), ("db", false),
            ("", false),
        ])
    func loopback(host: String, isLoopback: Bool) {
        #expect(PeerAddress(host: host, port: 2888).isLoopback == isLoopback)
    }
}
