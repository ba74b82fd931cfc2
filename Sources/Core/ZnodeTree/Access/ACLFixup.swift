internal import CoreTypes
internal import ZooKeeperWire

/// Converts the ACL that a client sent into the ACL to store. Source: `PrepRequestProcessor.fixupACL`.
enum ACLFixup {
    /// Removes duplicate entries, validates the rest, and replaces `auth` with the connection's identities.
    ///
    /// - Returns: the encoded ACL, or an empty array for the open ACL.
    /// - Throws: INVALIDACL for a null or empty ACL, an unknown scheme, an ID that is invalid for its scheme, or `auth`
    ///   from an unauthenticated connection.
    static func fixed(_ list: RawSpan, identities: RawSpan, version: UInt16) throws(TreeFailure) -> [UInt8] {
        if isOpen(list) { return [] }
        do {
            guard try ACLReader(list).remainingCount <= Limits.aclEntryCountMax else {
                throw TreeFailure.refused(.invalidACL)
            }
            let entries = try fixedEntries(list, identities, version)
            guard !entries.isEmpty, entries.count <= Limits.aclEntryCountMax else {
                throw TreeFailure.refused(.invalidACL)
            }
            let encoded = ByteBuilder()
            ACL(entries).encode(into: encoded)
            return isOpen(encoded.bytes) ? [] : [UInt8](copying: encoded.bytes)
        } catch {
            throw .refused(.invalidACL)
        }
    }

    /// Whether `list` is the encoded open ACL, which almost all znodes have.
    private static func isOpen(_ list: RawSpan) -> Bool {
        let open: StaticString =
            "\u{0}\u{0}\u{0}\u{1}\u{0}\u{0}\u{0}\u{1F}\u{0}\u{0}\u{0}\u{5}world\u{0}\u{0}\u{0}\u{6}anyone"
        return list.equals(open)
    }

    private static func fixedEntries(_ list: RawSpan, _ identities: RawSpan, _ version: UInt16) throws -> [ACLEntry] {
        var reader = JuteReader(list)
        var given: [ACLEntry] = []
        for entry in try ACL(from: &reader).entries where !given.contains(entry) { given.append(entry) }
        var entries: [ACLEntry] = []
        for entry in given {
            if entry.scheme == Array("auth".utf8) {
                var proven = try provenIdentities(identities)
                if version >= CommandVersion.singleDigests { proven = withoutWeakDigests(proven) }
                if proven.isEmpty { throw TreeFailure.refused(.invalidACL) }
                for identity in proven {
                    entries.append(ACLEntry(permissions: entry.permissions, scheme: identity.0, id: identity.1))
                }
            } else {
                guard isValid(entry, version) else { throw TreeFailure.refused(.invalidACL) }
                entries.append(entry)
            }
            guard entries.count <= Limits.aclEntryCountMax else { throw TreeFailure.refused(.invalidACL) }
        }
        return entries
    }

    /// The identities that `auth` expands to. This excludes `super`, which never appears in an ACL, and `ip`, which is
    /// not authenticated.
    private static func provenIdentities(_ identities: RawSpan) throws -> [([UInt8], [UInt8])] {
        var proven: [([UInt8], [UInt8])] = []
        var reader = try Identities.Reader(identities)
        while let identity = try reader.next() {
            if identity.scheme.equals("super") || identity.scheme.equals("ip") { continue }
            proven.append(([UInt8](copying: identity.scheme), [UInt8](copying: identity.id)))
        }
        return proven
    }

    /// A client has a SHA-1 identity beside that of the configured algorithm only so that stored entries match.
    private static func withoutWeakDigests(_ proven: [([UInt8], [UInt8])]) -> [([UInt8], [UInt8])] {
        let sha1CharacterCount = 28
        func user(_ id: [UInt8]) -> ArraySlice<UInt8> { id.prefix { $0 != UInt8(ascii: ":") } }
        func isSHA1(_ id: [UInt8]) -> Bool { id.count == user(id).count + 1 + sha1CharacterCount }
        let digest = Array("digest".utf8)
        let usersWithOthers = proven.filter { scheme, id in scheme == digest && !isSHA1(id) }.map { _, id in user(id) }
        return proven.filter { scheme, id in scheme != digest || !isSHA1(id) || !usersWithOthers.contains(user(id)) }
    }

    static func isValid(_ entry: ACLEntry, _ version: UInt16) -> Bool {
        switch String(decoding: entry.scheme, as: UTF8.self) {
        case "world": entry.id == Array("anyone".utf8)
        case "digest": isDigest(entry.id)
        case "ip": unsafe AddressRange(entry.id.span.bytes) != nil
        case "x509", "sasl", "user": version >= CommandVersion.userSchemes && !entry.id.isEmpty
        default: false
        }
    }

    /// Whether `id` has the form `user:hash`. Like Java's `split(":")`, this ignores empty trailing parts.
    private static func isDigest(_ id: [UInt8]) -> Bool {
        var parts = id.split(separator: UInt8(ascii: ":"), omittingEmptySubsequences: false)
        while let last = parts.last, last.isEmpty { parts.removeLast() }
        return parts.count == 2
    }
}
