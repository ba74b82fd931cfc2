import CoreTypes
import Cryptography
import Gateway
import Testing
import ZnodeTree

@testable import ZooKeeperServer

@Suite("authentication")
struct AuthenticatorTests {
    private func prove(
        _ scheme: String, _ credentials: String, superDigest: String? = nil
    ) -> (isProven: Bool, ids: [String]) {
        var identities = ClientIdentities(address: [127, 0, 0, 1])
        let isProven = Authenticator(DigestSettings(superIdentity: superDigest)).prove(
            scheme: Array(scheme.utf8), credentials: Array(credentials.utf8), to: &identities)
        let ids = identities.proven.map {
            String(decoding: $0.scheme, as: UTF8.self) + "|" + String(decoding: $0.id, as: UTF8.self)
        }
        return (isProven, ids)
    }

    @Test("a digest identity matches ZooKeeper's")
    func digest() {
        #expect(prove("digest", "bob:pw") == (true, ["digest|bob:ikIaKsbtGweaHnb/jKn7OHqbunM="]))
    }

    @Test("a password that is not UTF-8 gets two identities: one for its bytes, and ZooKeeper's")
    func bytes() {
        var identities = ClientIdentities(address: [])
        let credentials = Array("bob:p".utf8) + [0xE4]
        #expect(
            Authenticator(DigestSettings()).prove(
                scheme: Array("digest".utf8), credentials: credentials, to: &identities))
        let text = Authenticator.digestIdentity(of: Array("bob:p\u{FFFD}".utf8), algorithm: .sha1)
        #expect(identities.proven.map(\.id) == [Authenticator.digestIdentity(of: credentials, algorithm: .sha1), text])
    }

    @Test("credentials without a colon are also the user name, and a password may contain colons")
    func colons() {
        #expect(prove("digest", "bob").ids[0].hasPrefix("digest|bob:"))
        #expect(prove("digest", "a:b:c").ids[0].hasPrefix("digest|a:"))
        #expect(prove("digest", "a:b:c").ids != prove("digest", "a:b").ids)
    }

    @Test("only the matching digest grants the superuser identity")
    func superUser() {
        let digest = "super:D/InIHSb7yEEbrWz8b9l71RjZJU="
        #expect(prove("digest", "super:admin", superDigest: "super:xQJmxLMiHGwaqBvst5y6rkB6HQs=").ids.first == "super|")
        #expect(prove("digest", "super:wrong", superDigest: digest).ids.allSatisfy { !$0.hasPrefix("super") })
        #expect(prove("digest", "super:admin").ids.count == 1)
    }

    @Test(
        "Java's names of digest algorithms",
        arguments: [
            ("SHA", 20), ("sha-1", 20), ("MD5", 16), ("SHA-224", 28), ("SHA256", 32), ("SHA-384", 48), ("SHA-512", 64),
            ("SHA-512/224", 28), ("SHA-512/256", 32), ("SHA3-224", 28), ("SHA3-256", 32), ("SHA3-384", 48),
            ("SHA3-512", 64),
        ])
    func algorithms(name: String, byteCount: Int) throws {
        let algorithm = try #require(Digest(javaName: name))
        #expect(algorithm.hash([]).count == byteCount)
        let id = Authenticator.digestIdentity(of: [1, 2], algorithm: algorithm)
        #expect(Authenticator.isDigestIdentity(id, of: [1, 2]) && !Authenticator.isDigestIdentity(id, of: [1, 3]))
    }

    @Test("other schemes are refused", arguments: ["world", "auth", "super", "sasl", "x509", "", "DIGEST"])
    func schemes(name: String) { #expect(!prove(name, "anything").isProven) }

    @Test("the ip scheme always succeeds")
    func address() { #expect(prove("ip", "").isProven) }

    @Test("identities are deduplicated and limited in number")
    func limits() {
        var identities = ClientIdentities(address: [])
        let authenticator = Authenticator(DigestSettings())
        func prove(_ text: String) -> Bool {
            authenticator.prove(scheme: Array("digest".utf8), credentials: Array(text.utf8), to: &identities)
        }
        for index in 0..<Identities.countMax {
            #expect(prove("user\(index):x"))
            #expect(prove("user\(index):x"))
        }
        #expect(identities.proven.count == Identities.countMax)
        #expect(!prove("one:more"))
    }
}
