internal import COpenSSL

/// A hash function.
package enum Digest: String, Sendable, CaseIterable {
    /// Broken; only for protocols and formats that prescribe it.
    case md5 = "MD5"
    /// Broken; only for protocols and formats that prescribe it.
    case sha1 = "SHA1"
    case sha224 = "SHA224"
    case sha256 = "SHA256"
    case sha384 = "SHA384"
    case sha512 = "SHA512"
    case sha512Truncated224 = "SHA512-224"
    case sha512Truncated256 = "SHA512-256"
    case sha3With224 = "SHA3-224"
    case sha3With256 = "SHA3-256"
    case sha3With384 = "SHA3-384"
    case sha3With512 = "SHA3-512"

    /// Accepts the names of Java's `MessageDigest`, in which case and hyphens do not matter.
    package init?(javaName: String) {
        func essence(_ name: String) -> String { name.uppercased().filter { $0 != "-" && $0 != "/" } }
        let name = essence(javaName) == "SHA" ? "SHA1" : essence(javaName)
        guard let digest = Self.allCases.first(where: { essence($0.rawValue) == name }) else { return nil }
        self = digest
    }

    package func hash(_ bytes: some Sequence<UInt8>) -> [UInt8] {
        let bytes = Array(bytes)
        var digest = [UInt8](repeating: 0, count: 64)
        let count = aviary_digest(rawValue, bytes, bytes.count, &digest)
        return Array(digest.prefix(count))
    }
}

/// HMAC-SHA256: 32 bytes. The key may be empty.
package func authenticationCode(for bytes: [UInt8], key: [UInt8]) -> [UInt8] {
    var code = [UInt8](repeating: 0, count: 32)
    aviary_hmac_sha256(key, key.count, bytes, bytes.count, &code)
    return code
}

/// scrypt with N = 2^`cost`, r = 8 and p = 1: 32 bytes. Nil if it cannot allocate N KiB.
package func scrypt(password: [UInt8], salt: [UInt8], cost: Int) -> [UInt8]? {
    var key = [UInt8](repeating: 0, count: 32)
    return aviary_scrypt(password, password.count, salt, salt.count, 1 << cost, &key) ? key : nil
}

/// Compares secrets. The time depends on their length, but not on where they differ.
package func areEqualInConstantTime(_ left: [UInt8], _ right: [UInt8]) -> Bool {
    left.count == right.count && aviary_equal_in_constant_time(left, right, left.count)
}
