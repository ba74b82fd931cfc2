internal import CoreTypes
package import ZooKeeperWire

/// Checks a znode's ACL against the identities of a connection. ACLs are not inherited.
///
/// Source: `ZooKeeperServer.checkACL`. The check fails closed: a malformed ACL or malformed identities grant nothing.
package enum AccessCheck {
    /// Whether an ACL grants `permission` to a connection.
    ///
    /// - Parameters:
    ///   - list: the encoded `vector<ACL>`, or empty for the open ACL.
    ///   - identities: the connection's identities, in the encoding of `Identities`.
    ///   - honorsSASLSuper: the SASL user `super` matches every `sasl` entry, and gets that entry's permissions.
    package static func allows(
        _ permission: Permissions, _ list: RawSpan, _ identities: RawSpan, honorsSASLSuper: Bool = true
    ) -> Bool {
        if list.byteCount == 0 { return true }
        if isSuper(identities) { return true }
        do {
            var reader = try ACLReader(list)
            while let entry = try reader.next() {
                guard !entry.permissions.isDisjoint(with: permission) else { continue }
                if try matches(entry.scheme, entry.id, identities) { return true }
                if honorsSASLSuper, entry.scheme.equals("sasl"), isSASLSuper(identities) { return true }
            }
        } catch {
            return false
        }
        return false
    }

    /// Whether the connection is the superuser, or the ACL grants all permissions to its authenticated identities.
    /// Entries of the schemes `world` and `ip` do not count.
    package static func isOwner(_ list: RawSpan, _ identities: RawSpan) -> Bool {
        if isSuper(identities) { return true }
        guard list.byteCount > 0 else { return false }
        var granted: Permissions = []
        do {
            var reader = try ACLReader(list)
            while let entry = try reader.next() {
                guard !entry.scheme.equals("world"), !entry.scheme.equals("ip"),
                    try matches(entry.scheme, entry.id, identities)
                else { continue }
                granted.formUnion(entry.permissions)
            }
        } catch {
            return false
        }
        return granted.isSuperset(of: .all)
    }

    /// Whether the connection has authenticated as the superuser.
    static func isSuper(_ identities: RawSpan) -> Bool { contains(identities, scheme: "super", id: nil) }

    /// Whether the connection has authenticated as the SASL user `super`. That user is not a superuser.
    static func isSASLSuper(_ identities: RawSpan) -> Bool { contains(identities, scheme: "sasl", id: "super") }

    @inline(__always)
    private static func contains(_ identities: RawSpan, scheme: StaticString, id: StaticString?) -> Bool {
        guard var reader = try? Identities.Reader(identities) else { return false }
        while let identity = try? reader.next() {
            if let id, !identity.id.equals(id) { continue }
            if identity.scheme.equals(scheme) { return true }
        }
        return false
    }

    private static func matches(_ scheme: RawSpan, _ id: RawSpan, _ identities: RawSpan) throws(CommandError) -> Bool {
        if scheme.equals("world") { return id.equals("anyone") }
        var reader = try Identities.Reader(identities)
        if scheme.equals("ip") { return AddressRange(id)?.contains(reader.address) ?? false }
        while let identity = try reader.next() {
            if identity.scheme.equals(scheme), identity.id.equals(id) { return true }
        }
        return false
    }
}
