import CoreTypes

/// The value of a znode's row in the store and in snapshots. The article *RowFormat* describes the format.
///
/// The value starts with a checksum over key and value, which is also the row's contribution to the tree digest. The
/// encoding must therefore be canonical: equal znodes give equal bytes on every replica and in every version with the
/// same layout.
package enum ZnodeRow {
    /// Which optional fields follow.
    struct Flags: OptionSet {
        var rawValue: UInt8

        /// The name is too long for the key, which holds only its prefix and hash. The row contains the full name.
        static var longName: Flags { Flags(rawValue: 1 << 0) }
        /// An ACL follows. Without this flag, the znode has the open ACL.
        static var acl: Flags { Flags(rawValue: 1 << 1) }
        /// The data is null.
        static var nullData: Flags { Flags(rawValue: 1 << 2) }
        /// The data is stored outside the row. The row holds only its size and hash.
        static var largeData: Flags { Flags(rawValue: 1 << 3) }
        static var owner: Flags { Flags(rawValue: 1 << 4) }
        /// The row contains mzxid and mtime. Without this flag, they equal czxid and ctime.
        static var modified: Flags { Flags(rawValue: 1 << 5) }
        /// The row contains pzxid, the number of children ever created, the current number of children and the digest
        /// of their names.
        static var parent: Flags { Flags(rawValue: 1 << 6) }
        /// The row contains version and aversion. Without this flag, both are 0.
        static var versions: Flags { Flags(rawValue: 1 << 7) }
    }

    /// The layout that this version writes, in the byte after the checksum.
    package static let layout: UInt8 = 1

    /// An upper bound on the size of a row without its long name, ACL and data.
    static let fieldsByteCountMax = 192

    /// Whether data of this size is stored outside the row.
    @inlinable
    package static func isLarge(dataByteCount: Int) -> Bool { dataByteCount > Limits.inlineDataByteCountMax }

    /// The checksum of a row. It covers the key and the part of the value after the checksum field.
    package static func checksum(key: RawSpan, valueAfterChecksum: RawSpan) -> UInt64 {
        hash64(valueAfterChecksum, seed: hash64(key))
    }

    /// Whether a row's checksum matches. This is cheaper than decoding the row.
    package static func verify(key: RawSpan, value: RawSpan) -> Bool {
        guard value.byteCount > 8 else { return false }
        let stored = value.integer(at: 0, UInt64.self)
        return stored == checksum(key: key, valueAfterChecksum: value.extracting(8..<value.byteCount))
    }

    /// Encodes a row.
    ///
    /// - Parameters:
    ///  - longName: the full name if the key has the hashed form, otherwise empty.
    ///   - data: the data unless it is null or large.
    ///   - dataHash: `hash64` of the data if it is large.
    /// - Returns: the checksum.
    @discardableResult
    static func encode(
        key: RawSpan, node: Znode, longName: RawSpan, acl: RawSpan, data: RawSpan, dataHash: UInt64,
        into scratch: inout RowScratch
    ) -> UInt64 {
        let flags = flags(of: node, longName: longName, acl: acl)
        scratch.begin(
            byteCountMax: fieldsByteCountMax + longName.byteCount + acl.byteCount + data.byteCount)
        scratch.put(fixed: 0)
        scratch.put(byte: layout)
        scratch.put(byte: flags.rawValue)
        putFields(of: node, flags, into: &scratch)
        if flags.contains(.longName) {
            scratch.put(varint: UInt64(longName.byteCount))
            scratch.put(longName)
        }
        if flags.contains(.acl) {
            scratch.put(varint: UInt64(acl.byteCount))
            scratch.put(acl)
        }
        if flags.contains(.largeData) {
            scratch.put(varint: UInt64(node.dataByteCount))
            scratch.put(fixed: dataHash)
        } else {
            scratch.put(data)
        }
        let checksum = checksum(of: scratch, key: key)
        scratch.overwrite(at: 0, fixed: checksum)
        return checksum
    }

    private static func checksum(of scratch: borrowing RowScratch, key: RawSpan) -> UInt64 {
        let value = scratch.bytes
        return checksum(key: key, valueAfterChecksum: value.extracting(8..<value.byteCount))
    }

    private static func flags(of node: Znode, longName: RawSpan, acl: RawSpan) -> Flags {
        var flags: Flags = []
        if longName.byteCount > 0 { flags.insert(.longName) }
        if acl.byteCount > 0 { flags.insert(.acl) }
        if node.dataByteCount < 0 { flags.insert(.nullData) }
        if isLarge(dataByteCount: Int(node.dataByteCount)) { flags.insert(.largeData) }
        if node.owner != .none { flags.insert(.owner) }
        if node.mzxid != node.czxid || node.mtime != node.ctime { flags.insert(.modified) }
        if node.pzxid != node.czxid || node.createCount != 0 || node.childCount != 0 || node.childNamesDigest != 0 {
            flags.insert(.parent)
        }
        if node.version != 0 || node.aversion != 0 { flags.insert(.versions) }
        return flags
    }

    private static func putFields(of node: Znode, _ flags: Flags, into scratch: inout RowScratch) {
        scratch.put(varint: node.id.rawValue)
        scratch.put(varint: node.czxid.rawValue)
        scratch.put(zigzag: node.ctime.rawValue)
        if flags.contains(.modified) {
            scratch.put(varint: node.mzxid.rawValue)
            scratch.put(zigzag: node.mtime.rawValue)
        }
        if flags.contains(.versions) {
            scratch.put(zigzag: Int64(node.version))
            scratch.put(zigzag: Int64(node.aversion))
        }
        if flags.contains(.parent) {
            scratch.put(varint: node.pzxid.rawValue)
            scratch.put(zigzag: Int64(node.createCount))
            scratch.put(varint: UInt64(node.childCount))
            scratch.put(fixed: node.childNamesDigest)
        }
        if flags.contains(.owner) { scratch.put(fixed: node.owner.rawValue) }
    }
}

extension ZnodeRow {
    /// The size and hash of data that is stored outside the row.
    package struct LargeData: Equatable, Sendable {
        package var byteCount: Int
        /// `hash64` of the data.
        package var hash: UInt64
    }

    /// Verifies and decodes a row. Data that is stored outside the row is not read: the store reads it separately and
    /// checks it against the buffer's `dataHash`.
    ///
    /// - Parameter verifying: false if the caller has already verified the checksum.
    /// - Throws: `RowError` if the row is malformed, leaving the buffer's contents unspecified. No input traps.
    package static func decode(
        key: RawSpan, value: RawSpan, into buffer: ZnodeBuffer, verifying: Bool = true
    ) throws(RowError) {
        buffer.removeAll()
        if verifying, !verify(key: key, value: value) { throw RowError(.checksum) }
        let parts = try Parts(value)
        buffer.node = parts.node
        if parts.longName.count > 0 { unsafe buffer.setLongName(RawSpan(parts.longName)) }
        if parts.acl.count > 0 { unsafe buffer.setACL(RawSpan(parts.acl)) }
        unsafe buffer.setData(RawSpan(parts.data))
        buffer.dataHash = parts.dataHash ?? 0
        buffer.isDataLeftOut = parts.dataHash != nil
        buffer.rowChecksum = parts.checksum
    }

    /// The fields of a row, whose bytes stay in the row.
    struct Parts {
        let checksum: UInt64
        private(set) var node = Znode.empty
        private(set) var longName = ByteRun.empty
        private(set) var acl = ByteRun.empty
        private(set) var data = ByteRun.empty
        /// Nil unless the data is stored outside the row.
        private(set) var dataHash: UInt64?

        /// Does not verify the checksum.
        @inline(__always)
        init(_ value: RawSpan) throws(RowError) {
            var reader = RowReader(value)
            checksum = try reader.fixed()
            let flags = try decodeFields(from: &reader, into: &node)
            if flags.contains(.longName) {
                let count = try reader.count("name", max: Limits.pathByteCountMax)
                longName = unsafe ByteRun(try reader.bytes(count))
            }
            if flags.contains(.acl) {
                let count = try reader.count("ACL", max: Int(Int32.max))
                if count == 0 { throw RowError(.field("ACL")) }
                acl = unsafe ByteRun(try reader.bytes(count))
            }
            if flags.contains(.largeData) {
                let count = try reader.count("data", max: Int(Int32.max))
                guard isLarge(dataByteCount: count) else { throw RowError(.field("data")) }
                node.dataByteCount = Int32(count)
                dataHash = try reader.fixed()
            } else if !flags.contains(.nullData) {
                guard !isLarge(dataByteCount: reader.remaining) else { throw RowError(.field("data")) }
                node.dataByteCount = Int32(reader.remaining)
                data = unsafe ByteRun(try reader.bytes(reader.remaining))
            }
            guard reader.remaining == 0 else { throw RowError(.byteCount) }
        }
    }

    /// Returns a row's node ID and its large data reference, which a store needs before it replaces the row. Does not
    /// verify the checksum.
    package static func peek(value: RawSpan) throws(RowError) -> (id: NodeID, largeData: LargeData?) {
        var reader = RowReader(value)
        _ = try reader.fixed()
        var node = Znode.empty
        let flags = try decodeFields(from: &reader, into: &node)
        guard flags.contains(.largeData) else { return (node.id, nil) }
        if flags.contains(.longName) { _ = try reader.bytes(reader.count("name", max: Limits.pathByteCountMax)) }
        if flags.contains(.acl) { _ = try reader.bytes(reader.count("ACL", max: Int(Int32.max))) }
        let count = try reader.count("data", max: Int(Int32.max))
        return (node.id, LargeData(byteCount: count, hash: try reader.fixed()))
    }

    /// Whether an unverified row refers to data that is stored outside it.
    package static func hasLargeData(value: RawSpan) -> Bool {
        value.byteCount > 9 && Flags(rawValue: value.byte(at: 9)).contains(.largeData)
    }

    /// Reads the row's layout byte, flags and numeric fields into `node`: everything between the checksum and the long
    /// name, ACL and data.
    @_lifetime(reader: copy reader)
    private static func decodeFields(
        from reader: inout RowReader, into node: inout Znode
    ) throws(RowError) -> Flags {
        let layout = try reader.byte()
        guard layout == ZnodeRow.layout else { throw RowError(.layout(layout)) }
        let flags = Flags(rawValue: try reader.byte())
        if flags.contains(.nullData), flags.contains(.largeData) { throw RowError(.field("flags")) }
        node.id = NodeID(rawValue: try reader.varint())
        node.czxid = Zxid(rawValue: try reader.varint())
        node.ctime = WallClockTime(rawValue: try reader.zigzag())
        node.mzxid = node.czxid
        node.mtime = node.ctime
        node.pzxid = node.czxid
        if flags.contains(.modified) {
            node.mzxid = Zxid(rawValue: try reader.varint())
            node.mtime = WallClockTime(rawValue: try reader.zigzag())
        }
        if flags.contains(.versions) {
            node.version = try reader.zigzag32("version")
            node.aversion = try reader.zigzag32("aversion")
        }
        if flags.contains(.parent) {
            node.pzxid = Zxid(rawValue: try reader.varint())
            node.createCount = try reader.zigzag32("createCount")
            node.childCount = UInt32(try reader.count("childCount", max: Int(UInt32.max)))
            node.childNamesDigest = try reader.fixed()
        }
        if flags.contains(.owner) { node.owner = ZnodeOwner(rawValue: try reader.fixed()) }
        return flags
    }
}
