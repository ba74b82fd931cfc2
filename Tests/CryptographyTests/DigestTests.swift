import Cryptography
import Testing

@Suite("Digests")
struct DigestTests {
    private func hexadecimal(_ bytes: [UInt8]) -> String {
        bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }

    @Test("MD5 and SHA-1 match the vectors of RFC 1321 and RFC 3174")
    func hashes() {
        #expect(hexadecimal(Digest.md5.hash([])) == "d41d8cd98f00b204e9800998ecf8427e")
        #expect(hexadecimal(Digest.md5.hash("abc".utf8)) == "900150983cd24fb0d6963f7d28e17f72")
        #expect(hexadecimal(Digest.sha1.hash("abc".utf8)) == "a9993e364706816aba3e25717850c26c9cd0d89d")
    }

    @Test("HMAC-SHA256 matches RFC 4231, and accepts an empty key")
    func codes() {
        let code = authenticationCode(for: Array("what do ya want for nothing?".utf8), key: Array("Jefe".utf8))
        #expect(hexadecimal(code) == "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843")
        #expect(
            hexadecimal(authenticationCode(for: [], key: []))
                == "b613679a0814d9ec772f95d778c35fc5ff1697c493715653c6c712144292c5ad")
    }

    @Test("scrypt matches RFC 7914")
    func passwords() throws {
        let key = try #require(
            scrypt(password: Array("pleaseletmein".utf8), salt: Array("SodiumChloride".utf8), cost: 14))
        #expect(hexadecimal(key) == "7023bdcb3afd7348461c06cd81fd38ebfda8fbba904f8e3ea9b543f6545da1f2")
    }

    @Test("a secret equals neither its prefix nor a secret that differs in one byte")
    func comparison() {
        #expect(areEqualInConstantTime([1, 2, 3], [1, 2, 3]))
        #expect(!areEqualInConstantTime([1, 2, 3], [1, 2]))
        #expect(!areEqualInConstantTime([], [1]))
        #expect(!areEqualInConstantTime([1, 2, 3], [1, 2, 4]))
    }
}
