package import CoreTypes
internal import LMDB
package import PosixIO
internal import Synchronization
package import SystemPackage
package import ZnodeTree

/// The znodes as of the last checkpoint, in immutable LMDB files. The store is derived from the transaction log, which is the
/// source of truth.
///
/// One thread writes checkpoints and calls `perform`. Any number of threads may read, each with its own reader. The caller
/// must hold the directory's lock, and write through only one instance.
package final class ZnodeStore: ZnodeBase {
    let directory: StoreDirectory
    let options: ZnodeStoreOptions
    /// A message for the server log if opening has converted a `LegacyFile`.
    package let conversionNotice: String?
    let readers = ReaderRegistry()
    let residency: Residency
    /// Whether a `WarmUp` is reading the store.
    let isWarmingUp = Atomic(false)
    let allowedRunByteCount: Atomic<Int>
    /// Locked during each change.
    let writer: Mutex<StoreWriter>
    let state: Mutex<State>

    struct State: Sendable {
        var tables: TableSet
        var shape: StoreShape
        var mergeStepCount: UInt64 = 0
        var compactionCount: UInt64 = 0
        var writtenByteCount: UInt64 = 0
        var last: CheckpointCounts?
    }

    /// The newest state.
    var tables: TableSet { state.withLock { $0.tables } }
    package var path: String { tables.path }

    /// Opens the store in an existing directory. Unless it is read-only, this creates an empty store if there is none, and
    /// converts that of an earlier release.
    ///
    /// - Parameter conversionProgress: see `copy`.
    package static func open(
        _ path: FilePath, fileSystem: any FileSystem = RealFileSystem(), options: ZnodeStoreOptions = .init(),
        conversionProgress: (Int) -> Bool = { _ in true }
    ) throws(StoreError) -> ZnodeStore {
        let directory = StoreDirectory(path, fileSystem: fileSystem)
        var notice: String?
        if !options.isReadOnly {
            try checkLibrary(for: path)
            try directory.removeLeftovers()
            notice = try LegacyConversion(directory: directory).run(options, progress: conversionProgress)
            if !directory.hasStore { try StoreBuilder.build(in: directory, from: nil, options.tuning) { _ in true } }
        } else if LegacyFile.isCurrent(in: directory) {
            return try LegacyConversion(directory: directory).openInPlace(options)
        }
        let store = try ZnodeStore(directory.current.open(), directory, options, notice: notice)
        if store.usedByteCount <= options.pagesCheckedByteCountMax {
            try store.verifyPages(of: store.tables, VerifyPace())
        }
        guard !options.isReadOnly else { return store }
        try directory.current.removeTables(notIn: store.tables.manifest)
        return store
    }

    /// Throws unless the linked LMDB writes files that this program can read.
    package static func checkLibrary(for path: FilePath) throws(StoreError) {
        _ = try StoreError.ofLMDB { () throws(LMDBError) in try FileFormat.linked(for: path.string) }
    }

    init(_ tables: TableSet, _ directory: StoreDirectory, _ options: ZnodeStoreOptions, notice: String?)
        throws(StoreError)
    {
        allowedRunByteCount = Atomic(options.tuning.allowedRunByteCount)
        residency = Residency(byteCountMax: options.residentByteCountMax)
        let writer = try StoreWriter(tables, in: directory.current, options)
        state = Mutex(State(tables: tables, shape: writer.shape))
        self.writer = Mutex(writer)
        self.directory = directory
        self.options = options
        conversionNotice = notice
    }

    /// Throws if the store belongs to another cluster. Otherwise the next write records this one.
    package func claim(for cluster: ClusterID) throws(StoreError) {
        if let owner = tables.manifest.owner, owner != cluster {
            throw StoreError(.damaged, path, "the store belongs to cluster \(owner.value), not to \(cluster.value)")
        }
        writer.withLock { $0.owner = cluster }
    }

    /// Removes the names of all present and future files, so that the store ends with this process.
    package func makeTemporary() throws(StoreError) {
        try directory.remove(directory.current.path)
        writer.withLock { writer in
            writer.folder = TableFolder(directory.path, fileSystem: directory.fileSystem)
            writer.folder.isTemporary = true
        }
    }

    package func makeReader() throws(StorageFault) -> any ZnodeBaseReader { ZnodeStoreReader(self) }

    /// Makes the next use of each page check that it is cached and readable, because the kernel may have evicted it.
    package func forgetLoadedPages() { tables.forgetLoadedPages() }

    /// Takes the store's pages out of this process's page tables.
    package func trimResidentPages() { residency.release(tables) }
}
