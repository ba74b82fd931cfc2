package import CoreTypes
internal import SnapshotFile
internal import ZnodeTree

/// Writes the rows of a store to a snapshot.
struct SnapshotExport: RowSink {
    let writer: SnapshotWriter
    private let chunkKey = ByteBuilder(capacity: ChunkKey.byteCount)

    func append(_ section: Section, _ key: RawSpan, _ value: RawSpan) throws(StoreError) {
        do throws(SnapshotError) { try writer.append(section.inSnapshot, key: key, value: value) } catch {
            throw StoreError(error)
        }
    }

    func append(largeData data: RawSpan, of node: NodeID) throws(StoreError) {
        let key = chunkKey
        let size = ChunkKey.snapshotChunkByteCount
        for start in stride(from: 0, to: data.byteCount, by: size) {
            ChunkKey.replace(key, node: node, index: start / size)
            try append(.chunks, key.bytes, data.extracting(start..<min(start + size, data.byteCount)))
        }
    }
}

extension MetaRow {
    /// The digest that a snapshot of this state has in its footer.
    var snapshotDigest: UInt64 { digest.znodes &+ digest.sessions }
}

extension Section {
    init?(_ section: SnapshotSection) { self.init(rawValue: Int(section.rawValue) - 1) }

    var inSnapshot: SnapshotSection { SnapshotSection(rawValue: .init(rawValue + 1)) }
}

/// The fields of a snapshot header that the store does not know itself.
package struct SnapshotOrigin: Sendable {
    package var cluster: ClusterID
    package var incarnation: Incarnation
    package var time: WallClockTime
    package var stateMachineVersion: UInt32

    package init(cluster: ClusterID, incarnation: Incarnation, time: WallClockTime, stateMachineVersion: UInt32) {
        self.cluster = cluster
        self.incarnation = incarnation
        self.time = time
        self.stateMachineVersion = stateMachineVersion
    }
}

/// A complete, durable snapshot.
package struct WrittenSnapshot: Equatable, Sendable {
    package var slot: Slot
    package var zxid: Zxid
    /// Bytes of the file.
    package var byteCount: UInt64
    package var nanoseconds: UInt64
}
