internal import Cryptography
internal import NIOCore
internal import SwiftASN1

/// The parsed contents of a key store or trust store.
struct KeyStore {
    /// The private key, as unencrypted PKCS#8.
    private(set) var key: [UInt8]?
    /// The certificates as DER, starting with the one that belongs to the private key.
    private(set) var certificates: [[UInt8]] = []

    /// - Parameter wantsKey: false for a trust store. Private keys in a trust store are skipped, because they may be
    ///   encrypted with another password.
    init(_ bytes: [UInt8], password: String?, wantsKey: Bool) throws(TLSError) {
        let blocks: [PEMBlock]
        let isText = PEMBlock.isPEM(bytes)
        if isText {
            blocks = try PEMBlock.all(inPEM: bytes)
        } else if bytes.starts(with: JavaKeyStore.magic) {
            let entries = try JavaKeyStore(password: password).blocks(in: bytes, wantsKey: wantsKey)
            if wantsKey { blocks = entries } else { blocks = try Self.trusted(among: entries) }
        } else if bytes.first == 0x30 {
            blocks = try Self.blocks(inDER: bytes, password: password ?? "", wantsKey: wantsKey)
        } else {
            throw TLSError("unsupported format: expected PEM, PKCS#12 or JKS")
        }
        certificates = blocks.filter { $0.label == PEMBlock.certificate }.map(\.bytes)
        if certificates.isEmpty { throw TLSError("the file contains no certificate") }
        guard wantsKey else { return }
        guard let block = blocks.first(where: { $0.label.hasSuffix(PEMBlock.key) }), !block.bytes.isEmpty else {
            throw TLSError("the file contains no private key: put the key and its certificate into one file")
        }
        key = isText ? PEMBlock.firstKey(inPEM: bytes, password: password ?? "") : block.bytes
        if key == nil { throw TLSError("cannot read the private key: check the password") }
    }

    /// Reads any number of DER certificates, or one PKCS#12 store.
    private static func blocks(inDER bytes: [UInt8], password: String, wantsKey: Bool) throws(TLSError) -> [PEMBlock] {
        let items = try PEMBlock.items(inDER: bytes)
        if items.allSatisfy({ X509Certificate(der: $0) != nil }) {
            return items.map { PEMBlock(label: PEMBlock.certificate, bytes: $0) }
        }
        guard items.count == 1 else {
            throw TLSError("only certificates can be concatenated in a binary file; convert every part to PEM")
        }
        if wantsKey { return try PEMBlock.all(inPKCS12: bytes, password: password) }
        return try trusted(among: try PEMBlock.entries(inPKCS12: bytes, password: password))
    }

    /// The certificates that a PKCS#12 or JKS trust store trusts: its trusted-certificate entries, but never the CAs in
    /// the certificate chain of a private key.
    ///
    /// OpenSSL 3.0 cannot write trusted-certificate entries. If a file has none, all its certificates are therefore
    /// trusted, unless it holds a private key with such a chain, which is an error.
    private static func trusted(among entries: [PEMBlock]) throws(TLSError) -> [PEMBlock] {
        let marked = entries.filter { $0.label == PEMBlock.trustedCertificate }
        guard marked.isEmpty else { return marked.map { PEMBlock(label: PEMBlock.certificate, bytes: $0.bytes) } }
        let certificates = entries.filter { $0.label == PEMBlock.certificate }
        guard certificates.count > 1, entries.contains(where: { $0.label == PEMBlock.key }) else { return certificates }
        throw TLSError(
            "it cannot be used as a trust store: it has no trusted-certificate entry, and the certificate chain of a private "
                + "key is not trusted; add the CA with keytool -importcert, or use a PEM file of the CA as the trust store"
        )
    }
}

/// Reads Java's JKS format, which OpenSSL does not support; the article *TLS* describes it.
private struct JavaKeyStore {
    static let magic: [UInt8] = [0xFE, 0xED, 0xFE, 0xED, 0, 0, 0, 2]
    private static let hashByteCount = 20
    private static let damaged = TLSError("the password is wrong, or the JKS file is corrupt")

    /// The store's password as big-endian UTF-16. It may be empty: as in Java, certificates can be read without the
    /// password.
    private let password: [UInt8]

    init(password: String?) { self.password = (password ?? "").utf16.flatMap { [UInt8($0 >> 8), UInt8($0 & 0xFF)] } }

    /// Parses a JKS file. With `wantsKey`, returns the first private key and its certificate chain. Otherwise returns
    /// only the first certificate of each entry, which omits the CAs in a private key's chain.
    func blocks(in bytes: [UInt8], wantsKey: Bool) throws(TLSError) -> [PEMBlock] {
        let body = Array(bytes.dropLast(Self.hashByteCount))
        let seal = Digest.sha1.hash(password + Array("Mighty Aphrodite".utf8) + body)
        guard password.isEmpty || seal.elementsEqual(bytes.suffix(Self.hashByteCount)) else { throw Self.damaged }
        var rest = ByteBuffer(bytes: body.dropFirst(Self.magic.count))
        func number<Number: FixedWidthInteger>(_ type: Number.Type) throws(TLSError) -> Int {
            guard let number = rest.readInteger(as: type) else { throw Self.damaged }
            return Int(clamping: number)
        }
        func field<Length: FixedWidthInteger>(_ type: Length.Type) throws(TLSError) -> [UInt8] {
            let length = try number(type)
            guard let field = rest.readBytes(length: length) else { throw Self.damaged }
            return field
        }
        var entries: [PEMBlock] = []
        var firstKey: [PEMBlock]?
        for _ in 0..<(try number(UInt32.self)) {
            let isKey = try number(UInt32.self) == 1
            _ = (alias: try field(UInt16.self), time: try number(UInt64.self))
            let key = isKey ? try field(UInt32.self) : nil
            var chain: [PEMBlock] = []
            for _ in 0..<(isKey ? try number(UInt32.self) : 1) {
                _ = try field(UInt16.self)
                let label = isKey || wantsKey ? PEMBlock.certificate : PEMBlock.trustedCertificate
                chain.append(PEMBlock(label: label, bytes: try field(UInt32.self)))
            }
            if wantsKey, firstKey == nil, let key {
                firstKey = [PEMBlock(label: PEMBlock.key, bytes: try open(key))] + chain
            }
            entries += chain.prefix(1)
        }
        guard rest.readableBytes == 0 else { throw TLSError("bytes follow the end of the JKS file; export it again") }
        return firstKey ?? entries
    }

    private func open(_ protected: [UInt8]) throws(TLSError) -> [UInt8] {
        guard let sealed = (try? DER.parse(protected))?.children.last?.bytes, sealed.count > 2 * Self.hashByteCount
        else { throw Self.damaged }
        var pad = Array(sealed.prefix(Self.hashByteCount))
        var key = Array(sealed.dropFirst(Self.hashByteCount).dropLast(Self.hashByteCount))
        for index in key.indices {
            if index % Self.hashByteCount == 0 { pad = Digest.sha1.hash(password + pad) }
            key[index] ^= pad[index % Self.hashByteCount]
        }
        guard Digest.sha1.hash(password + key).elementsEqual(sealed.suffix(Self.hashByteCount)) else {
            throw TLSError("the password does not decrypt the private key")
        }
        return key
    }
}
