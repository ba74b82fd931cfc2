package import CoreTypes

/// The metadata of a znode as clients see it. It has 68 bytes and is always the last field of a reply.
@usableFromInline
package struct Stat: Equatable, Sendable {
    /// Zxid of the command that created the znode.
    @usableFromInline package var czxid: Int64 = 0
    /// Zxid of the command that last changed the data.
    @usableFromInline package var mzxid: Int64 = 0
    /// Timestamp of the command that created the znode, in milliseconds since 1970.
    @usableFromInline package var ctime: Int64 = 0
    /// Timestamp of the command that last changed the data.
    @usableFromInline package var mtime: Int64 = 0
    /// The number of data changes.
    @usableFromInline package var version: Int32 = 0
    /// The number of child creations and deletions.
    @usableFromInline package var cversion: Int32 = 0
    /// The number of ACL changes.
    @usableFromInline package var aversion: Int32 = 0
    /// The session that owns an ephemeral znode. 0 for all other znodes, including containers and TTL znodes.
    @usableFromInline package var ephemeralOwner: Int64 = 0
    /// The size of the data in bytes.
    @usableFromInline package var dataLength: Int32 = 0
    @usableFromInline package var numChildren: Int32 = 0
    /// Zxid of the command that last created or deleted a child.
    @usableFromInline package var pzxid: Int64 = 0

    @inlinable package static var byteCount: Int { 68 }

    @inlinable
    package init() {}

    /// Whether every field equals that of `expected`. A field that is -1 in `expected` matches any value.
    package func matches(_ expected: Stat) -> Bool {
        func agree<Number: SignedInteger>(_ field: KeyPath<Stat, Number>) -> Bool {
            expected[keyPath: field] == -1 || expected[keyPath: field] == self[keyPath: field]
        }
        return agree(\.czxid) && agree(\.mzxid) && agree(\.ctime) && agree(\.mtime) && agree(\.version)
            && agree(\.cversion) && agree(\.aversion) && agree(\.ephemeralOwner) && agree(\.dataLength)
            && agree(\.numChildren) && agree(\.pzxid)
    }

    package init(from reader: inout JuteReader) throws(JuteError) {
        czxid = try reader.int64()
        mzxid = try reader.int64()
        ctime = try reader.int64()
        mtime = try reader.int64()
        version = try reader.int32()
        cversion = try reader.int32()
        aversion = try reader.int32()
        ephemeralOwner = try reader.int64()
        dataLength = try reader.int32()
        numChildren = try reader.int32()
        pzxid = try reader.int64()
    }

    package func encode(into builder: ByteBuilder) {
        unsafe builder.append(byteCount: Stat.byteCount) { place in
            unsafe place.storeBytes(of: czxid.bigEndian, toByteOffset: 0, as: Int64.self)
            unsafe place.storeBytes(of: mzxid.bigEndian, toByteOffset: 8, as: Int64.self)
            unsafe place.storeBytes(of: ctime.bigEndian, toByteOffset: 16, as: Int64.self)
            unsafe place.storeBytes(of: mtime.bigEndian, toByteOffset: 24, as: Int64.self)
            unsafe place.storeBytes(of: version.bigEndian, toByteOffset: 32, as: Int32.self)
            unsafe place.storeBytes(of: cversion.bigEndian, toByteOffset: 36, as: Int32.self)
            unsafe place.storeBytes(of: aversion.bigEndian, toByteOffset: 40, as: Int32.self)
            unsafe place.storeBytes(of: ephemeralOwner.bigEndian, toByteOffset: 44, as: Int64.self)
            unsafe place.storeBytes(of: dataLength.bigEndian, toByteOffset: 52, as: Int32.self)
            unsafe place.storeBytes(of: numChildren.bigEndian, toByteOffset: 56, as: Int32.self)
            unsafe place.storeBytes(of: pzxid.bigEndian, toByteOffset: 60, as: Int64.self)
        }
    }
}
