internal import COpenSSL
internal import SwiftASN1

/// An X.509 certificate, and the names in it.
// Sendable because the certificate is immutable.
package final class X509Certificate: @unchecked Sendable {
    /// The fields that can identify a certificate's holder.
    package enum Field: String, Sendable, CaseIterable {
        case subject
        case commonName = "cn"
        case dns, uri, email
    }

    let pointer: OpaquePointer

    /// Takes over one reference to OpenSSL's certificate.
    init(owning pointer: OpaquePointer) { self.pointer = pointer }

    convenience init?(der: [UInt8]) {
        guard let pointer = aviary_certificate_parse(der, der.count) else { return nil }
        self.init(owning: pointer)
    }

    deinit { aviary_certificate_release(pointer) }

    var der: [UInt8] { PEMBlock.gather { aviary_certificate_encode(pointer, $0, $1) }.blocks.flatMap(\.bytes) }

    /// The expiry time, in seconds since 1970.
    var expirySeconds: Int64 { aviary_certificate_expiry(pointer) }

    /// The subject, shortened for messages.
    package var holder: String { String((names(.subject).first ?? alternativeIdentity ?? "(no subject)").prefix(200)) }

    /// The end of a message that refuses the certificate for a host: the cause, if it is the common name, and the remedy.
    package func remedy(forHost host: String) -> String {
        let cause = names(.commonName).isEmpty || !names(.dns).isEmpty ? "" : " (its common name does not count)"
        return "\(cause); reissue it with the subject alternative name \(host)"
    }

    /// The non-empty names in a field. The subject is formatted as by Java's `X500Principal.getName`, because ACLs from
    /// ZooKeeper contain that form.
    package func names(_ field: Field) -> [String] {
        let names: [String] =
            switch field {
            case .subject: [subject.map { $0.map(\.description).joined(separator: "+") }.joined(separator: ",")]
            case .commonName: subject.joined().filter { $0.keyword == "CN" }.compactMap(\.text)
            case .dns, .uri, .email: alternativeNames(field)
            }
        return names.filter { !$0.isEmpty }
    }

    /// The identity of a certificate without a subject: all its alternative names, such as `DNS:a,DNS:b`. No subject has
    /// that form, and only certificates with the same names share it. Nil if there are none.
    package var alternativeIdentity: String? {
        let labels: [(Field, String)] = [(.dns, "DNS:"), (.uri, "URI:"), (.email, "email:")]
        let parts = labels.flatMap { field, label in
            names(field).sorted().map { name in
                label + name.unicodeScalars.map { $0 == "," || $0 == "\\" ? "\\\($0)" : "\($0)" }.joined()
            }
        }
        let hasEmptySubject = fieldsFromSubject.first?.children.isEmpty == true
        return hasEmptySubject && !parts.isEmpty ? parts.joined(separator: ",") : nil
    }

    private func alternativeNames(_ field: Field) -> [String] {
        PEMBlock.gather { aviary_certificate_names(pointer, $0, $1) }.blocks
            .filter { $0.label == field.rawValue }
            .compactMap { String(validating: $0.bytes, as: UTF8.self) }
    }

    /// The encoded subject and public key, which a renewed copy of a CA shares with the original.
    var subjectAndKey: [UInt8] { fieldsFromSubject.prefix(2).flatMap(\.encodedBytes) }

    /// The subject's parts, the most specific first; empty if any part is malformed.
    private var subject: [[NameAttribute]] {
        guard let name = fieldsFromSubject.first else { return [] }
        return (try? name.children.reversed().map { try $0.children.map(NameAttribute.init) }) ?? []
    }

    private var fieldsFromSubject: ArraySlice<ASN1Node> {
        // After the version: serial number, algorithm, issuer, validity, subject, public key.
        let fields = (try? DER.parse(der))?.children.first?.children.drop { $0.identifier.tagClass == .contextSpecific }
        return fields?.dropFirst(4) ?? []
    }
}

/// One attribute of a distinguished name, such as `CN=name`, formatted as in RFC 2253.
private struct NameAttribute: CustomStringConvertible {
    private static let keywords = [
        "2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O",
        "2.5.4.11": "OU", "0.9.2342.19200300.100.1.25": "DC", "0.9.2342.19200300.100.1.1": "UID",
    ]

    private let type: String
    private let value: ASN1Node

    init(_ node: ASN1Node) throws {
        let parts = node.children
        guard parts.count == 2 else { throw TLSError("malformed name in the certificate") }
        type = try ASN1ObjectIdentifier(derEncoded: parts[0]).description
        value = parts[1]
    }

    var keyword: String? { Self.keywords[type] }

    var text: String? {
        guard [.utf8String, .printableString, .ia5String, .teletexString].contains(value.identifier) else { return nil }
        return value.bytes.flatMap { String(validating: $0, as: UTF8.self) }
    }

    var description: String {
        guard let keyword, let scalars = text?.unicodeScalars else {
            return "\(keyword ?? type)=#"
                + value.encodedBytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
        }
        let start = scalars.prefix { $0 == " " }.count
        let end = scalars.count - scalars.reversed().prefix { $0 == " " }.count
        var result = keyword + "="
        for (index, scalar) in scalars.enumerated() {
            if index < start || index >= end || ",=+<>#;\"\\".unicodeScalars.contains(scalar) { result += "\\" }
            result += scalar == "\0" ? "\\00" : String(scalar)
        }
        return result
    }
}

extension ASN1Node {
    var children: [ASN1Node] { if case .constructed(let nodes) = content { Array(nodes) } else { [] } }
    var bytes: ArraySlice<UInt8>? { if case .primitive(let bytes) = content { bytes } else { nil } }
}
