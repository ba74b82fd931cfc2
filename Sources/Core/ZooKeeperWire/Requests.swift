package import CoreTypes

/// A request that consists of a path and possibly a watch flag. exists, getData, getChildren and getChildren2 have the
/// flag. getACL, sync, getEphemerals and getAllChildrenNumber do not.
@usableFromInline
package struct PathRequest: ~Escapable {
    @usableFromInline package let path: RawSpan
    @usableFromInline package let wantsWatch: Bool

    @inlinable
    @inline(__always)
    @_lifetime(copy reader)
    @_lifetime(reader: copy reader)
    package init(from reader: inout JuteReader, hasWatch: Bool) throws(JuteError) {
        path = try reader.requiredString()
        wantsWatch = hasWatch ? try reader.boolean() : false
    }
}

extension ByteBuilder {
    /// A path request as a client sends it.
    package func append(pathRequest path: String, watch: Bool? = nil) {
        append(juteString: path)
        if let watch { append(juteBoolean: watch) }
    }
}

/// A request that is a path and a number: addWatch (`AddWatchMode`), checkWatches and removeWatches (`WatcherType`).
package struct PathNumberRequest: ~Escapable {
    package let path: RawSpan
    /// The mode or type, not validated.
    package let number: Int32

    @_lifetime(copy reader)
    @_lifetime(reader: copy reader)
    package init(from reader: inout JuteReader) throws(JuteError) {
        path = try reader.requiredString()
        number = try reader.int32()
    }
}

/// A reconfig request. It has either the joining and leaving servers, or the complete new server list.
package struct ReconfigRequest: ~Escapable {
    package let joining: RawSpan?
    package let leaving: RawSpan?
    package let newMembers: RawSpan?
    /// The configuration version that the client expects to change, or -1 for any.
    package let fromVersion: Int64

    @_lifetime(copy reader)
    @_lifetime(reader: copy reader)
    package init(from reader: inout JuteReader) throws(JuteError) {
        joining = try reader.buffer()
        leaving = try reader.buffer()
        newMembers = try reader.buffer()
        fromVersion = try reader.int64()
    }
}

/// A create, create2, createContainer or createTTL request. Its spans point into the frame.
package struct CreateRequest: ~Escapable {
    package let path: RawSpan
    /// Nil if the client sent null, which is distinct from empty data.
    package let data: RawSpan?
    /// The encoded `vector<ACL>`.
    package let acl: RawSpan
    /// The raw value of a `CreateMode`, not validated.
    package let flags: Int32
    /// The TTL: the znode is deleted after this long without a change. 0 unless the operation is createTTL.
    package let ttlMilliseconds: Int64

    /// - Parameter hasTTL: true for createTTL.
    @_lifetime(copy reader)
    @_lifetime(reader: copy reader)
    package init(from reader: inout JuteReader, hasTTL: Bool) throws(JuteError) {
        path = try reader.requiredString()
        data = try reader.buffer()
        acl = try ACLReader.skip(&reader)
        flags = try reader.int32()
        ttlMilliseconds = hasTTL ? try reader.int64() : 0
    }
}

extension ByteBuilder {
    /// A create request as a client sends it.
    package func append(
        createRequest path: String, data: [UInt8]?, acl: ACL = .worldAnyoneAll,
        mode: CreateMode = .persistent, ttlMilliseconds: Int64? = nil
    ) {
        append(juteString: path)
        append(juteBytes: data)
        acl.encode(into: self)
        append(bigEndian: mode.rawValue)
        if let ttlMilliseconds { append(bigEndian: ttlMilliseconds) }
    }
}

/// A delete or check request. Both have the same two fields.
package struct DeleteRequest: ~Escapable {
    package let path: RawSpan
    /// The expected version, or -1 for any.
    package let version: Int32

    @_lifetime(copy reader)
    @_lifetime(reader: copy reader)
    package init(from reader: inout JuteReader) throws(JuteError) {
        path = try reader.requiredString()
        version = try reader.int32()
    }
}

extension ByteBuilder {
    /// A delete or check request as a client sends it.
    package func append(deleteRequest path: String, version: Int32) {
        append(juteString: path)
        append(bigEndian: version)
    }
}

/// A setData request. Its spans point into the frame.
package struct SetDataRequest: ~Escapable {
    package let path: RawSpan
    /// Nil if the client sent null, which is distinct from empty data.
    package let data: RawSpan?
    /// The expected version, or -1 for any.
    package let version: Int32

    @_lifetime(copy reader)
    @_lifetime(reader: copy reader)
    package init(from reader: inout JuteReader) throws(JuteError) {
        path = try reader.string()
        data = try reader.buffer()
        version = try reader.int32()
    }
}

extension ByteBuilder {
    /// A setData request as a client sends it.
    package func append(setDataRequest path: String, data: [UInt8]?, version: Int32) {
        append(juteString: path)
        append(juteBytes: data)
        append(bigEndian: version)
    }
}

/// A setACL request. Its spans point into the frame.
package struct SetACLRequest: ~Escapable {
    package let path: RawSpan
    /// The encoded `vector<ACL>`.
    package let acl: RawSpan
    /// Expected aversion, -1 for any.
    package let version: Int32

    @_lifetime(copy reader)
    @_lifetime(reader: copy reader)
    package init(from reader: inout JuteReader) throws(JuteError) {
        path = try reader.requiredString()
        acl = try ACLReader.skip(&reader)
        version = try reader.int32()
    }
}

extension ByteBuilder {
    /// A setACL request as a client sends it.
    package func append(setACLRequest path: String, acl: ACL, version: Int32) {
        append(juteString: path)
        acl.encode(into: self)
        append(bigEndian: version)
    }
}

/// A setWatches or setWatches2 request, with which a reconnected client restores its watches.
///
/// The request has one list of paths per kind of watch. The paths are read in place, one at a time, in wire order.
package struct SetWatchesRequest: ~Escapable {
    /// The lists of the request in their order on the wire.
    package enum Kind: Int, Sendable, CaseIterable {
        case data, exist, child, persistent, persistentRecursive
    }

    /// The highest zxid that the client has seen. If a watched znode has changed after this zxid, the watch fires
    /// immediately.
    package let relativeZxid: Int64
    /// The number of paths in all lists.
    package let count: Int

    private var reader: JuteReader
    private let listCount: Int
    private var list: Int
    private var remainingInList: Int

    /// - Parameter hasPersistent: true for setWatches2.
    /// - Throws: `JuteError` if any list is malformed, so that a request is never partly executed.
    @_lifetime(copy body)
    package init(_ body: RawSpan, hasPersistent: Bool) throws(JuteError) {
        var reader = JuteReader(body)
        relativeZxid = try reader.int64()
        let listCount = hasPersistent ? 5 : 3
        let start = reader.offset
        var total = 0
        for _ in 0..<listCount {
            let listStart = reader.offset
            guard let count = try reader.vectorCount(elementByteCountMin: 4) else {
                throw JuteError(.unreasonableCount(-1), offset: listStart)
            }
            for _ in 0..<count { _ = try reader.requiredString() }
            total += count
        }
        count = total
        self.listCount = listCount
        self.reader = JuteReader(body.extracting(start..<reader.offset))
        self.list = -1
        self.remainingInList = 0
    }

    /// One path that is to be watched, pointing into the frame.
    package struct Element: ~Escapable {
        package let kind: Kind
        package let path: RawSpan

        @_lifetime(copy path)
        init(kind: Kind, path: RawSpan) {
            self.kind = kind
            self.path = path
        }
    }

    /// The next path, or nil after the last.
    @_lifetime(self: copy self)
    @_lifetime(copy self)
    package mutating func next() throws(JuteError) -> Element? {
        while remainingInList == 0 {
            guard list + 1 < listCount else { return nil }
            list += 1
            remainingInList = try reader.vectorCount(elementByteCountMin: 4) ?? 0
        }
        remainingInList -= 1
        guard let kind = Kind(rawValue: list) else { return nil }
        return Element(kind: kind, path: try reader.string())
    }
}

/// An auth request, which authenticates an identity. Its spans point into the frame.
package struct AuthPacket: ~Escapable {
    /// Always 0.
    package let type: Int32
    /// For example `digest`.
    package let scheme: RawSpan
    /// For `digest`, `user:password`.
    package let credentials: RawSpan

    @_lifetime(copy reader)
    @_lifetime(reader: copy reader)
    package init(from reader: inout JuteReader) throws(JuteError) {
        type = try reader.int32()
        scheme = try reader.string()
        credentials = try reader.string()
    }
}

extension ByteBuilder {
    /// An auth packet as a client sends it.
    package func append(authPacket scheme: String, credentials: String) {
        append(bigEndian: Int32(0))
        append(juteString: scheme)
        append(juteString: credentials)
    }
}
