internal import CoreTypes
internal import LMDB
internal import SystemPackage
internal import ZnodeTree

/// The three B-trees that every store has.
struct StoreDatabases: Sendable {
    /// Key and value of `ZnodeRow`: one row for each znode.
    var nodes: Database
    /// Chunks of data that is too large for a row, keyed by `ChunkKey`.
    var chunks: Database
    /// The rows that are not znodes, encoded by `SystemKey` and `SystemRow`: sessions, indexes, the tree's metadata,
    /// and the store's format version (`StoreMarker`).
    var system: Database

    static let nodesName = "nodes"
    static let chunksName = "chunks"
    private static let systemName = "system"

    /// Opens the databases of an existing file. Returns nil if one is missing.
    init?(_ environment: Environment) throws(LMDBError) {
        guard let nodes = try environment.database(named: Self.nodesName),
            let chunks = try environment.database(named: Self.chunksName),
            let system = try environment.database(named: Self.systemName)
        else { return nil }
        self.nodes = nodes
        self.chunks = chunks
        self.system = system
    }

    /// Creates the databases in a new file.
    init(making transaction: borrowing WriteTransaction) throws(LMDBError) {
        nodes = try transaction.makeDatabase(named: Self.nodesName)
        chunks = try transaction.makeDatabase(named: Self.chunksName)
        system = try transaction.makeDatabase(named: Self.systemName)
    }

    /// The names of the databases for runs. A file has all of them or none.
    static let runNames = (0..<RunTable.slotCount).map { "run\($0)" }

    static func runs(in environment: Environment) throws(LMDBError) -> [Database] {
        var runs: [Database] = []
        for name in runNames {
            guard let run = try environment.database(named: name) else { return [] }
            runs.append(run)
        }
        return runs
    }

    static func makeRuns(in environment: Environment) throws(StoreError) -> [Database] {
        try StoreError.ofLMDB { () throws(LMDBError) in
            let transaction = try environment.beginWriting()
            var runs: [Database] = []
            for name in runNames { runs.append(try transaction.makeDatabase(named: name)) }
            try transaction.commit()
            return runs
        }
    }

    subscript(name: String) -> Database? {
        switch name {
        case Self.nodesName: nodes
        case Self.chunksName: chunks
        case Self.systemName: system
        default: nil
        }
    }
}

/// The key of a chunk of large data: node ID and chunk index. Both are big-endian, so a znode's chunks are adjacent.
enum ChunkKey {
    /// The size of the node ID, the prefix that all chunks of a znode share.
    static let prefixByteCount = 8
    static let byteCount = prefixByteCount + 2

    /// The size of a chunk. Under LMDB 0.9, two chunks fill a 4096-byte page exactly.
    ///
    /// A page has 4080 bytes for entries, and each entry adds 8 bytes of header, 2 of pointer and 10 of key. A longer
    /// value would go to overflow pages, for which LMDB needs contiguous runs. For 100 KiB of data, the space overhead
    /// is 1.3% at this size, 1.9% at 1340 bytes, 2.5% at 1000 bytes, and none with overflow pages.
    static let dataByteCount = 2_020

    /// The number of chunks for data of this size.
    static func count(dataByteCount count: Int) -> Int { (count + dataByteCount - 1) / dataByteCount }

    static func replace(_ builder: ByteBuilder, node: NodeID, index: Int) {
        builder.removeAll()
        builder.append(bigEndian: node.rawValue)
        builder.append(bigEndian: UInt16(truncatingIfNeeded: index))
    }

    /// Parses a chunk key into its node ID and index. Returns nil if it is not a chunk key.
    static func parse(_ key: RawSpan) -> (node: NodeID, index: Int)? {
        guard key.byteCount == byteCount else { return nil }
        let node = key.integer(bigEndianAt: 0, UInt64.self)
        let index = key.integer(bigEndianAt: 8, UInt16.self)
        return (NodeID(rawValue: node), Int(index))
    }
}

/// The names in a store's directory.
enum StoreFiles {
    /// The data file. LMDB's lock file, if it is on disk, has the same name plus `lockSuffix`.
    static let name = "znodes.mdb"
    static let lockSuffix = "-lock"
    /// The suffix of a new data file while it is being built.
    static let temporarySuffix = ".new"
    /// The suffix of an old data file that was set aside, usually because it is corrupt.
    static let damagedSuffix = ".damaged"

    static func data(in directory: FilePath) -> FilePath { directory.appending(name) }

    static func temporary(in directory: FilePath) -> FilePath { directory.appending(name + temporarySuffix) }

    /// The file that a compaction is writing.
    static func compacted(in directory: FilePath) -> FilePath { directory.appending(name + ".compact") }

    static func damaged(in directory: FilePath, number: Int) -> FilePath {
        directory.appending(name + damagedSuffix + (number == 1 ? "" : "-\(number)"))
    }

    static func lock(of data: FilePath) -> FilePath {
        data.removingLastComponent().appending((data.lastComponent?.string ?? name) + lockSuffix)
    }
}
