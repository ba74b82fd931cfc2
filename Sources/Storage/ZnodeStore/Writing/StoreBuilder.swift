internal import CoreTypes
internal import PosixIO
internal import SystemPackage
internal import ZnodeTree

/// Builds a store without runs from rows in order, in the folder `StoreDirectory.prepared`.
final class StoreBuilder {
    private let folder: TableFolder
    private let tuning: StoreTuning
    private var manifest = Manifest(partitions: [])
    private var current: (start: RowPosition, output: TableWriter, byteCountMax: Int)?
    private let chunkKey = ByteBuilder(capacity: ChunkKey.byteCount)

    init(in directory: StoreDirectory, _ tuning: StoreTuning = StoreTuning()) throws(StoreError) {
        folder = directory.prepared
        self.tuning = tuning
        try directory.remove(folder.path)
        do throws(FileError) { try folder.fileSystem.createDirectory(folder.path) } catch { throw StoreError(error) }
    }

    func append(_ section: Section, _ key: RawSpan, _ value: RawSpan) throws(StoreError) {
        if let current, current.output.rowByteCount + value.byteCount <= current.byteCountMax {
            return try current.output.append(section, key, value)
        }
        try finishTable()
        let byteCountMax = tuning.tableByteCount(baseByteCount: manifest.baseByteCount)
        let output = try TableWriter(
            manifest.partitions.count + 1, in: folder, filter: nil, rowByteCountMax: byteCountMax + value.byteCount)
        let start =
            manifest.partitions.isEmpty ? RowPosition() : RowPosition(section: section, key: [UInt8](copying: key))
        current = (start, output, byteCountMax)
        try output.append(section, key, value)
    }

    func append(largeData data: RawSpan, of node: NodeID) throws(StoreError) {
        let key = chunkKey
        for (index, range) in ChunkKey.ranges(dataByteCount: data.byteCount).enumerated() where !range.isEmpty {
            ChunkKey.replace(key, node: node, index: index)
            try append(.chunks, key.bytes, data.extracting(range))
        }
    }

    /// The folder is complete and durable on return.
    func finish() throws(StoreError) {
        try finishTable()
        try folder.commit(manifest.partitions.isEmpty ? Manifest() : manifest)
    }

    private func finishTable() throws(StoreError) {
        guard let (start, output, _) = current.take() else { return }
        let (table, _) = try output.finish { _ in true }
        manifest.partitions.append(Manifest.Partition(start: start, table: table))
    }

    /// Gives a directory without tables a verified copy of a store, or an empty store. Durable on return.
    ///
    /// - Parameter progress: called with the bytes copied since the last call. Returning false cancels the copy.
    static func build(
        in directory: StoreDirectory, from source: TableSet?, _ tuning: StoreTuning, progress: (Int) -> Bool
    ) throws(StoreError) {
        defer { try? directory.remove(directory.prepared.path) }
        let builder = try StoreBuilder(in: directory, tuning)
        if let source { try RowExport.run(StoreView(source), to: builder, purpose: "copy", progress: progress) }
        try builder.finish()
        try directory.rename(directory.prepared.path, to: directory.current.path)
    }
}

extension StoreBuilder: RowSink {}
