internal import CoreTypes
internal import LMDB
internal import SystemPackage
internal import ZnodeTree

/// The three B-trees of a store.
struct StoreDatabases: Sendable {
    /// Key and value of `ZnodeRow`: one row for each znode.
    var nodes: Database
    /// Data too large for a row, in pieces: `ChunkKey`.
    var chunks: Database
    /// `SystemKey` and `SystemRow`: sessions, indexes, meta; and the store's own marker.
    var system: Database

    private static let nodesName = "nodes"
    private static let chunksName = "chunks"
    private static let systemName = "system"

    /// Opens them in a file that has them; nil where one is missing.
    init?(_ environment: Environment) throws(LMDBError) {
        guard let nodes = try environment.database(named: Self.nodesName),
            let chunks = try environment.database(named: Self.chunksName),
            let system = try environment.database(named: Self.systemName)
        else { return nil }
        self.nodes = nodes
        self.chunks = chunks
        self.system = system
    }

    /// Makes them in a file that is new.
    init(making transaction: borrowing WriteTransaction) throws(LMDBError) {
        nodes = try transaction.makeDatabase(named: Self.nodesName)
        chunks = try transaction.makeDatabase(named: Self.chunksName)
        system = try transaction.makeDatabase(named: Self.systemName)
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

/// Where the pieces of large data lie: node id and number of the piece, both big-endian, so that they are one range.
enum ChunkKey {
    /// Bytes of the node id, which all pieces of one znode have in common.
    static let prefixByteCount = 8
    static let byteCount = prefixByteCount + 2

    /// Bytes of one piece: under LMDB 0.9, two fill a page of 4096 to the last byte.
    ///
    /// A page has 4080 bytes for nodes; each costs 8 bytes of header, 2 of pointer and 10 of key. Anything longer than
    /// this goes to overflow pages, of which LMDB needs contiguous runs. Measured bytes of file for each byte of data of
    /// 100 KiB: pieces of 1000: 1.025, of 1340: 1.019, of 2020: 1.013, whole (overflow pages): 1.000.
    static let dataByteCount = 2_020

    /// Pieces that data of so many bytes has.
    static func count(dataByteCount count: Int) -> Int { (count + dataByteCount - 1) / dataByteCount }

    static func replace(_ builder: ByteBuilder, node: NodeID, index: Int) {
        builder.removeAll()
        builder.append(bigEndian: node.rawValue)
        builder.append(bigEndian: UInt16(truncatingIfNeeded: index))
    }

    /// The node id and number of a key; nil unless it is one.
    static func parse(_ key: RawSpan) -> (node: NodeID, index: Int)? {
        guard key.byteCount == byteCount else { return nil }
        let node = key.integer(bigEndianAt: 0, UInt64.self)
        let index = key.integer(bigEndianAt: 8, UInt16.self)
        return (NodeID(rawValue: node), Int(index))
    }
}

/// The names in a store's directory.
enum StoreFiles {
    /// The data file; LMDB keeps its lock file beside it.
    static let name = "znodes.mdb"
    static let lockSuffix = "-lock"
    /// Added to the data file's name while a new one is being made.
    static let temporarySuffix = ".new"
    /// Added to the data file's name when another one is made because it is damaged.
    static let damagedSuffix = ".damaged"

    static func data(in directory: FilePath) -> FilePath { directory.appending(name) }

    static func temporary(in directory: FilePath) -> FilePath { directory.appending(name + temporarySuffix) }

    static func damaged(in directory: FilePath, number: Int) -> FilePath {
        directory.appending(name + damagedSuffix + (number == 1 ? "" : "-\(number)"))
    }

    static func lock(of data: FilePath) -> FilePath {
        data.removingLastComponent().appending((data.lastComponent?.string ?? name) + lockSuffix)
    }
}
