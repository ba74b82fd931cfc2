internal import COpenSSL

/// A key and its certificate, which sign other certificates. Times are seconds since 1970.
package struct CertificateAuthority {
    /// A subject alternative name.
    package enum Name {
        case dns(String)
        case uri(String)
        case address([UInt8])
    }

    /// A new P-256 key and its certificate, as PEM.
    package struct Issued {
        package var key: String
        package var certificate: String
    }

    private let key: [UInt8]
    private let certificate: X509Certificate

    package var expirySeconds: Int64 { certificate.expirySeconds }
    package var certificateText: String { PEMBlock(label: PEMBlock.certificate, bytes: certificate.der).text }

    /// Nil unless the text holds an unencrypted key, then its certificate, and nothing else.
    package init?(pem text: String) {
        let bytes = Array(text.utf8)
        guard let blocks = try? PEMBlock.all(inPEM: bytes), blocks.count == 2,
            let key = PEMBlock.firstKey(inPEM: bytes, password: ""),
            let certificate = X509Certificate(der: blocks[1].bytes),
            aviary_certificate_has_key(certificate.pointer, key, key.count)
        else { return nil }
        (self.key, self.certificate) = (key, certificate)
    }

    /// The key and self-signed certificate of a new authority, which cannot have intermediate authorities.
    package static func make(commonName: String, validity: ClosedRange<Int64>) throws(TLSError) -> Issued {
        try sign(aviary_draft_new(commonName, .authority, validity.lowerBound, validity.upperBound), by: nil)
    }

    /// - Parameter isServer: the certificate is valid for a server as well as for a client.
    package func issue(
        commonName: String, names: [Name], isServer: Bool, validity: ClosedRange<Int64>
    ) throws(TLSError) -> Issued {
        let role: aviary_role = isServer ? .server : .client
        let draft = aviary_draft_new(commonName, role, validity.lowerBound, validity.upperBound)
        for name in names {
            let (kind, bytes) =
                switch name {
                case .dns(let host): ("dns", Array(host.utf8))
                case .uri(let text): ("uri", Array(text.utf8))
                case .address(let bytes): ("ip", bytes)
                }
            aviary_draft_add_name(draft, kind, bytes, bytes.count)
        }
        return try Self.sign(draft, by: self)
    }

    private static func sign(_ draft: OpaquePointer, by issuer: CertificateAuthority?) throws(TLSError) -> Issued {
        let key = issuer?.key ?? []
        let (isSigned, blocks) = withExtendedLifetime(issuer) {
            PEMBlock.gather { aviary_draft_sign(draft, issuer?.certificate.pointer, key, key.count, $0, $1) }
        }
        guard isSigned, blocks.count == 2 else { throw TLSError("the key of the CA cannot sign certificates") }
        return Issued(key: blocks[0].text, certificate: blocks[1].text)
    }
}
