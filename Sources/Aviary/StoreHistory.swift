internal import CoreTypes
internal import DirectoryTools
public import FoundationEssentials
internal import ReplicaEngine
internal import SystemPackage
internal import ZnodeStore
internal import ZnodeTree
internal import ZooKeeperWire

/// The past states of a store: those in its recovery window or archive, or that of a backup.
///
/// ```swift
/// let past = try await store.history.openView(at: .time(.now - 600))
/// let ada = try await users.find(42, in: past)
/// ```
///
/// Reading changes nothing, and the store may be open in this process or another.
public struct StoreHistory: Sendable {
    /// A state of the tree.
    public struct Point: Sendable {
        fileprivate let moment: PointInTime

        /// The newest state, and the only one of a backup.
        public static let latest = Point(moment: .end)

        /// The state just after the write with this zxid.
        public static func zxid(_ zxid: Int64) -> Point { Point(moment: .zxid(Zxid(rawValue: UInt64(clamping: zxid)))) }

        /// The state with the writes of this millisecond and all earlier ones.
        public static func time(_ date: Date) -> Point {
            let milliseconds = Int64(exactly: (date.timeIntervalSince1970 * 1_000 + 0.001).rounded(.down))
            return Point(moment: .time(WallClockTime(rawValue: milliseconds ?? 0)))
        }

        /// The state just before a write.
        public static func before(_ transaction: PastTransaction) -> Point { zxid(transaction.zxid - 1) }
    }

    /// Where a view keeps its copy of the tree, which is as large as the store. The default is `TMPDIR` or `/tmp`.
    public var temporaryDirectory = ProcessInfo.processInfo.environment["TMPDIR"] ?? "/tmp"

    private let source: HistorySource

    private var scratch: FilePath { FilePath(temporaryDirectory).appending("aviary-history") }

    /// Describes a source, without reading it yet.
    ///
    /// - Parameters:
    ///   - path: a data directory, an archive or a backup file.
    ///   - logDirectory: the directory's separate transaction log directory, if it has one.
    ///   - archiveDirectory: the directory's archive, for states before its recovery window.
    public init(_ path: String, logDirectory: String? = nil, archiveDirectory: String? = nil) {
        source = HistorySource(path, logDirectory: logDirectory, archive: archiveDirectory)
    }

    /// Opens a read-only view of a state. It does not expire, and frees its copy of the tree when it is released.
    ///
    /// - Throws: `AviaryError`: `directoryNotUsable` if the history does not include the point, with the oldest one that it does;
    ///   `damaged`, `newerVersion`, `diskFull`.
    /// - Complexity: O(size of the store and of the log since the last snapshot before the point).
    public func openView(at point: Point = .latest) async throws(AviaryError) -> ReadView {
        try await MetadataStore.onThread(named: "aviary-history") { () throws(EngineError) in
            let (store, cluster) = try source.state(at: point.moment, scratch: scratch)
            let tree: SharedTree
            do throws(StorageFault) {
                tree = SharedTree(try ZnodeTree.open(store))
            } catch {
                throw EngineError(.damagedStore, "the copy of the past state cannot be read: \(error)")
            }
            let view = LocalView(
                tree.withLock { $0.openView(until: Tick(rawValue: .max), byteCountMax: .max) }, of: tree)
            return ReadView(EmbeddedView(owner: store, view: view, history: cluster.history), in: nil)
        }
    }

    /// Returns the last committed writes, oldest first. It reads the whole history.
    ///
    /// - Parameters:
    ///   - path: only the changes of this znode and its descendants are listed.
    ///   - limit: the maximum number of writes.
    ///   - isWanted: selects the writes that count.
    /// - Throws: `AviaryError`: `badArguments`, `directoryNotUsable`, `damaged`, `diskFull`.
    public func transactions(
        under path: String = "/", limit: Int = 1_000,
        where isWanted: @escaping @Sendable (PastTransaction) -> Bool = { _ in true }
    ) async throws(AviaryError) -> [PastTransaction] {
        try path.checkPath()
        guard limit > 0 else { throw AviaryError(.badArguments, "invalid limit \(limit): it must be at least 1") }
        return try await MetadataStore.onThread(named: "aviary-history") { () throws(EngineError) in
            try source.lastWrites(limit, under: path, scratch: scratch) { command, zxid in
                PastTransaction(command, zxid: zxid).flatMap { isWanted($0) ? $0 : nil }
            }
        }
    }
}

extension MetadataStore {
    /// The past states of this store. In a cluster, they are those that this replica has applied.
    public var history: StoreHistory {
        StoreHistory(directory, logDirectory: options.logDirectory, archiveDirectory: options.archiveDirectory)
    }
}
