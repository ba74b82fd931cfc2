package import CoreTypes

/// An ACL that owns a copy of its bytes. The wire format is `vector<ACL>`.
package struct ACL: Hashable, Sendable {
    package var entries: [ACLEntry]

    package init(_ entries: [ACLEntry]) { self.entries = entries }

    /// The open ACL, which grants all permissions to `world:anyone`. Most clients use it.
    package static var worldAnyoneAll: ACL {
        ACL([ACLEntry(permissions: .all, scheme: "world", id: "anyone")])
    }

    /// Decodes an ACL. A null list decodes as an empty one, because both are rejected in the same way.
    package init(from reader: inout JuteReader) throws(JuteError) {
        let count = try reader.vectorCount(elementByteCountMin: ACLEntry.byteCountMin) ?? 0
        var entries: [ACLEntry] = []
        entries.reserveCapacity(count)
        for _ in 0..<count { entries.append(try ACLEntry(from: &reader)) }
        self.entries = entries
    }

    package func encode(into builder: ByteBuilder) {
        builder.append(juteVectorCount: entries.count)
        for entry in entries { entry.encode(into: builder) }
    }
}

/// One ACL entry (`ACL` in Jute) that owns a copy of its bytes. Configuration and tests use this type. Permission
/// checks on requests read entries in place with `ACLReader`.
package struct ACLEntry: Hashable, Sendable {
    package var permissions: Permissions
    /// UTF-8, for example `digest`.
    package var scheme: [UInt8]
    /// UTF-8, for example `user:hash`.
    package var id: [UInt8]

    /// The encoded size of the smallest entry.
    package static let byteCountMin = 12

    package init(permissions: Permissions, scheme: [UInt8], id: [UInt8]) {
        self.permissions = permissions
        self.scheme = scheme
        self.id = id
    }

    package init(permissions: Permissions, scheme: String, id: String) {
        self.init(permissions: permissions, scheme: Array(scheme.utf8), id: Array(id.utf8))
    }

    package init(from reader: inout JuteReader) throws(JuteError) {
        permissions = Permissions(rawValue: try reader.int32())
        scheme = [UInt8](copying: try reader.string())
        id = [UInt8](copying: try reader.string())
    }

    package func encode(into builder: ByteBuilder) {
        builder.append(bigEndian: permissions.rawValue)
        builder.append(juteBytes: scheme)
        builder.append(juteBytes: id)
    }
}

/// Reads the entries of an encoded `vector<ACL>` one after another, in place.
package struct ACLReader: ~Escapable {
    /// One entry, pointing into the encoded list.
    package struct Entry: ~Escapable {
        package let permissions: Permissions
        package let scheme: RawSpan
        package let id: RawSpan

        @_lifetime(copy scheme, copy id)
        init(permissions: Permissions, scheme: RawSpan, id: RawSpan) {
            self.permissions = permissions
            self.scheme = scheme
            self.id = id
        }
    }

    private var reader: JuteReader

    /// Entries not read yet.
    package private(set) var remainingCount: Int

    /// - Throws: `JuteError` if the entry count is invalid.
    @_lifetime(copy list)
    package init(_ list: RawSpan) throws(JuteError) {
        var reader = JuteReader(list)
        let count = try reader.vectorCount(elementByteCountMin: ACLEntry.byteCountMin) ?? 0
        self.reader = reader
        self.remainingCount = count
    }

    /// The next entry, or nil after the last.
    @_lifetime(self: copy self)
    @_lifetime(copy self)
    package mutating func next() throws(JuteError) -> Entry? {
        if remainingCount == 0 { return nil }
        remainingCount -= 1
        let permissions = Permissions(rawValue: try reader.int32())
        let scheme = try reader.string()
        let id = try reader.string()
        return Entry(permissions: permissions, scheme: scheme, id: id)
    }

    /// Advances the reader past an encoded ACL.
    ///
    /// - Returns: the encoded list, count included; a null list is its four bytes of -1.
    @_lifetime(reader: copy reader)
    @_lifetime(copy reader)
    package static func skip(_ reader: inout JuteReader) throws(JuteError) -> RawSpan {
        let start = reader.offset
        let count = try reader.vectorCount(elementByteCountMin: ACLEntry.byteCountMin) ?? 0
        for _ in 0..<count {
            _ = try reader.int32()
            _ = try reader.string()
            _ = try reader.string()
        }
        return reader.bytesRead(from: start)
    }
}
