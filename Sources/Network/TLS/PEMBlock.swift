internal import COpenSSL

/// One item of a key file as DER, with its PEM label.
struct PEMBlock {
    static let certificate = "CERTIFICATE"
    /// A trusted-certificate entry of a PKCS#12 or JKS file.
    static let trustedCertificate = "TRUSTED CERTIFICATE"
    static let key = "PRIVATE KEY"

    var label: String
    var bytes: [UInt8]

    /// The block as PEM text, ending in a newline.
    var text: String {
        let encoded = Self.gather { aviary_write_pem(label, bytes, bytes.count, $0, $1) }.blocks
        return String(decoding: encoded.flatMap(\.bytes), as: UTF8.self)
    }

    static func isPEM(_ bytes: [UInt8]) -> Bool { bytes.firstRange(of: "-----BEGIN ".utf8) != nil }

    /// OpenSSL skips whatever it does not recognize as a block. This allows only text before a block, and `#` comments.
    static func all(inPEM bytes: [UInt8]) throws(TLSError) -> [PEMBlock] {
        let (isRead, blocks) = gather { aviary_read_pem(bytes, bytes.count, $0, $1) }
        guard isRead else { throw TLSError("the PEM file is corrupt or truncated") }
        guard bytes.allSatisfy({ $0 >= 0x20 || isSpace($0) }) else {
            throw TLSError("the file mixes PEM with binary data; convert every part to PEM")
        }
        let lines = bytes.split(separator: 0x0A).map { $0.drop(while: isSpace) }.filter {
            !$0.isEmpty && $0.first != UInt8(ascii: "#")
        }
        for marker in ["-----BEGIN ", "-----END "]
        where lines.count(where: { $0.contains(marker.utf8) }) != blocks.count {
            throw TLSError(
                "a PEM block is corrupt; nothing may precede -----BEGIN on its line, not even a byte-order mark")
        }
        guard lines.last?.starts(with: "-----END ".utf8) != false else {
            throw TLSError("text follows the last PEM block; remove it, or begin its lines with #")
        }
        // Only the traditional encryption, which this header announces, makes a key's block anything but DER.
        let keys = bytes.contains("Proc-Type:".utf8) ? [] : blocks.filter { $0.label.hasSuffix(key) }
        guard keys.allSatisfy({ aviary_der_size($0.bytes, $0.bytes.count) == $0.bytes.count }) else {
            throw TLSError("the private key is corrupt or has trailing bytes; export it again")
        }
        return blocks
    }

    /// Splits concatenated DER files, which white space may follow.
    static func items(inDER bytes: [UInt8]) throws(TLSError) -> [[UInt8]] {
        var (rest, items) = (bytes[...], [[UInt8]]())
        while !rest.isEmpty {
            let count =
                rest.withUnsafeBufferPointer { bytes in bytes.baseAddress.map { aviary_der_size($0, bytes.count) } }
                ?? 0
            guard count > 0 else {
                throw TLSError(
                    "the bytes from offset \(rest.startIndex) on are not DER or PKCS#12, or are truncated; export the file again"
                )
            }
            items.append(Array(rest.prefix(count)))
            rest = rest.dropFirst(count).drop(while: isSpace)
        }
        return items
    }

    static func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || (0x09...0x0D).contains(byte) }

    static func all(inPKCS12 bytes: [UInt8], password: String) throws(TLSError) -> [PEMBlock] {
        let (isRead, blocks) = gather { aviary_read_pkcs12(bytes, bytes.count, password, $0, $1) }
        guard isRead else { throw TLSError("the password is wrong, or the file is not PKCS#12 with at most one key") }
        return blocks
    }

    /// The entries of a PKCS#12 file. Keys are not decrypted, so their blocks are empty.
    static func entries(inPKCS12 bytes: [UInt8], password: String) throws(TLSError) -> [PEMBlock] {
        let (isRead, blocks) = gather { aviary_list_pkcs12(bytes, bytes.count, password, $0, $1) }
        guard isRead else { throw TLSError("the password is wrong, or it is not a valid PKCS#12 file") }
        return blocks
    }

    /// The first private key as unencrypted PKCS#8; nil if there is none or the password is wrong.
    static func firstKey(inPEM bytes: [UInt8], password: String) -> [UInt8]? {
        gather { aviary_read_pem_key(bytes, bytes.count, password, $0, $1) }.blocks.first?.bytes
    }

    /// Calls a function of `COpenSSL` and collects the items that it passes to its callback.
    static func gather<Result>(
        _ call: (UnsafeMutableRawPointer, aviary_take_block) -> Result
    ) -> (result: Result, blocks: [PEMBlock]) {
        var blocks: [PEMBlock] = []
        let result = withUnsafeMutablePointer(to: &blocks) { taker in
            call(taker) { taker, label, bytes, count in
                taker.assumingMemoryBound(to: [PEMBlock].self).pointee.append(
                    PEMBlock(
                        label: String(cString: label), bytes: Array(UnsafeBufferPointer(start: bytes, count: count))))
            }
        }
        return (result, blocks)
    }
}
