internal import CoreTypes
internal import ZooKeeperWire

/// Refuses the `sasl` IDs in ACLs that are malformed Kerberos names, as ZooKeeper does.
///
/// The tree must keep accepting them, because logs and older members do. So the gateway turns their scheme into an unknown
/// one. Every release then answers `invalidACL`, at the right place in a `multi` and in the right order among other errors.
enum SASLNames {
    /// Returns nil if the request has no malformed ID.
    static func invalidateMalformed(_ operation: OpCode, _ body: RawSpan) -> [UInt8]? {
        guard operation != .setData, operation != .delete else { return nil }
        var operations = RequestOperations(operation, body: body)
        while let next = operations.next() {
            guard let offset = try? offsetOfMalformed(next, in: body) else { continue }
            var bytes = [UInt8](copying: body)
            bytes[offset] = UInt8(ascii: "?")
            return bytes
        }
        return nil
    }

    private static func offsetOfMalformed(_ operation: RequestOperations.Element, in body: RawSpan) throws(JuteError)
        -> Int?
    {
        var reader = JuteReader(body.extracting(operation.fields))
        switch operation.traits.layout {
        case .create, .createWithTTL:
            let request = try CreateRequest(from: &reader, hasTTL: false)
            return try offsetOfMalformed(request.acl, in: body)
        case .setACL:
            let request = try SetACLRequest(from: &reader)
            return try offsetOfMalformed(request.acl, in: body)
        default: return nil
        }
    }

    private static func offsetOfMalformed(_ list: RawSpan, in body: RawSpan) throws(JuteError) -> Int? {
        var reader = try ACLReader(list)
        while let entry = try reader.next() {
            if entry.scheme.equals("sasl"), isMalformed([UInt8](copying: entry.id)) {
                return body.byteOffsets(of: entry.scheme)?.lowerBound
            }
        }
        return nil
    }

    /// A name with a realm must be `user@REALM` or `service/host@REALM`.
    private static func isMalformed(_ id: [UInt8]) -> Bool {
        let separators = String(
            decoding: id.filter { $0 == UInt8(ascii: "/") || $0 == UInt8(ascii: "@") }, as: UTF8.self)
        return separators.contains("@") && separators != "@" && separators != "/@"
    }
}
