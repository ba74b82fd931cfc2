package import CoreTypes
internal import SystemPackage

/// The first 128 bytes of a snapshot, which identify its origin and its slot.
package struct SnapshotHeader: Equatable, Sendable {
    package var cluster: ClusterID
    /// The incarnation of the replica that wrote the snapshot.
    package var incarnation: Incarnation
    /// The last slot whose commands the snapshot includes.
    package var slot: Slot
    /// The last zxid assigned up to that slot.
    package var zxid: Zxid
    /// The wall-clock time at which the snapshot was taken.
    package var time: WallClockTime
    /// The version of the state machine that executed the commands.
    package var stateMachineVersion: UInt32

    package init(
        cluster: ClusterID, incarnation: Incarnation, slot: Slot, zxid: Zxid, time: WallClockTime,
        stateMachineVersion: UInt32
    ) {
        self.cluster = cluster
        self.incarnation = incarnation
        self.slot = slot
        self.zxid = zxid
        self.time = time
        self.stateMachineVersion = stateMachineVersion
    }
}

extension SnapshotHeader {
    /// Appends the header and returns its checksum. That checksum seeds those of the blocks and the footer, so parts of
    /// different snapshots cannot be mixed.
    func append(to builder: ByteBuilder) -> UInt32 {
        let start = builder.count
        builder.append(littleEndian: SnapshotFormat.magic)
        builder.append(littleEndian: SnapshotFormat.version)
        builder.append(littleEndian: UInt32(SnapshotFormat.headerByteCount))
        builder.append(identifier: cluster.value)
        builder.append(identifier: incarnation.value)
        builder.append(littleEndian: slot.rawValue)
        builder.append(littleEndian: zxid.rawValue)
        builder.append(littleEndian: time.rawValue)
        builder.append(littleEndian: stateMachineVersion)
        builder.append(zeros: start + SnapshotFormat.headerByteCount - 4 - builder.count)
        let checksum = crc32c(builder.bytes.extracting(start..<builder.count))
        builder.append(littleEndian: checksum)
        return checksum
    }

    private enum Offset {
        static let version = 8
        static let byteCount = version + 4
        static let cluster = byteCount + 4
        static let incarnation = cluster + 16
        static let slot = incarnation + 16
        static let zxid = slot + 8
        static let time = zxid + 8
        static let stateMachineVersion = time + 8
        static let checksum = SnapshotFormat.headerByteCount - 4
    }

    /// ZooKeeper's snapshots and logs have a magic number, unless they are compressed with gzip or Snappy.
    private static func isOfZooKeeper(_ bytes: RawSpan, _ path: FilePath) -> Bool {
        let magic = [UInt8](copying: bytes.extracting(first: 4))
        if ["ZKSN", "ZKLG"].contains(where: { $0.utf8.elementsEqual(magic) }) { return true }
        return path.lastComponent?.string.hasPrefix("snapshot.") == true && (magic.first == 0x1F || magic.first == 0x82)
    }

    /// Also covers the magic number of tar, which follows the name of its first file.
    static let examinedByteCount = 262

    /// Decodes a header, and returns it with its checksum.
    static func read(_ bytes: RawSpan, in path: FilePath) throws(SnapshotError) -> (SnapshotHeader, checksum: UInt32) {
        if isOfZooKeeper(bytes, path) { throw SnapshotError(.ofZooKeeper, path, offset: 0, field: "magic") }
        let start = [UInt8](copying: bytes.extracting(first: 2))
        if start == [0x1F, 0x8B] { throw SnapshotError(.compressed, path, field: "magic") }
        if bytes.byteCount >= examinedByteCount, bytes.integer(at: 0) != SnapshotFormat.magic,
            [UInt8](copying: bytes.extracting(examinedByteCount - 5..<examinedByteCount)).elementsEqual("ustar".utf8)
        {
            throw SnapshotError(.tarArchive, path, field: "magic")
        }
        if "<{".utf8.contains(start.first ?? 0) { throw SnapshotError(.page, path, field: "magic") }
        guard bytes.byteCount >= SnapshotFormat.headerByteCount else {
            throw SnapshotError(.truncated, path, offset: UInt64(bytes.byteCount), field: "header")
        }
        guard bytes.integer(at: 0) == SnapshotFormat.magic else {
            throw SnapshotError(.notASnapshot, path, offset: 0, field: "magic")
        }
        // Check the version first, because a newer format may keep its checksum elsewhere.
        let version: UInt32 = bytes.integer(at: Offset.version)
        guard version <= SnapshotFormat.version else {
            throw SnapshotError(.newerVersion(version), path, offset: UInt64(Offset.version), field: "version")
        }
        let checksum = crc32c(bytes.extracting(0..<Offset.checksum))
        guard version > 0, checksum == bytes.integer(at: Offset.checksum),
            bytes.integer(at: Offset.byteCount) == UInt32(SnapshotFormat.headerByteCount)
        else { throw SnapshotError(.damaged, path, offset: 0, field: "header checksum") }
        let header = SnapshotHeader(
            cluster: ClusterID(bytes.identifier(at: Offset.cluster)),
            incarnation: Incarnation(bytes.identifier(at: Offset.incarnation)),
            slot: Slot(rawValue: bytes.integer(at: Offset.slot)), zxid: Zxid(rawValue: bytes.integer(at: Offset.zxid)),
            time: WallClockTime(rawValue: bytes.integer(at: Offset.time)),
            stateMachineVersion: bytes.integer(at: Offset.stateMachineVersion))
        return (header, checksum)
    }
}
