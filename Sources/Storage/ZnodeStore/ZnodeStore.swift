internal import CoreTypes
internal import LMDB
package import PosixIO
internal import Synchronization
package import SystemPackage
package import ZnodeTree

/// The znodes as of the last checkpoint, in one LMDB file. The store is derived from the transaction log, which is the
/// source of truth.
///
/// One thread writes checkpoints and calls `perform`. Any number of threads may read, each with its own reader. The article *ZnodeStore*
/// covers checkpoints and crashes, and the article *RowFormat* covers the rows.
// Safe to share: LMDB's environment is thread-safe, and Mutexes and atomics guard the mutable state.
package final class ZnodeStore: ZnodeBase, @unchecked Sendable {
    /// The data file.
    package let path: String
    let directory: FilePath
    let options: ZnodeStoreOptions
    let fileSystem: any FileSystem
    /// A message for the server log, saying that the data file was converted between the formats of LMDB 0.9 and 1.0.
    /// Nil unless that happened when this instance was opened.
    package let conversionNotice: String?
    let readers = ReaderRegistry()
    /// Locked during each change of the file.
    let writer: Mutex<StoreWriter>
    let state: Mutex<State>

    struct State: Sendable {
        var file: StoreFile
        var shape: StoreShape
        var mergeStepCount: UInt64 = 0
        var compactionCount: UInt64 = 0
        var last: CheckpointCounts?
    }

    /// The current data file. A compaction replaces it.
    var file: StoreFile { state.withLock { $0.file } }

    /// Opens the store in an existing directory. Creates an empty store if there is none. Converts the data file if it
    /// was written with LMDB 0.9 and this process uses 1.0, or the reverse.
    ///
    /// If the file is no larger than `options.pagesCheckedByteCountMax` (by default
    /// `Limits.auditedAtOpenByteCountMax`), all its pages are checked first, in about 30 ms for 64 MiB. A larger file
    /// costs only a few system calls, because only the first pages and the row with the format version are read.
    ///
    /// The check reads the file before it is mapped. An unreadable or missing page then causes an error, whereas access
    /// through the map would raise a fatal signal.
    package static func open(
        _ directory: FilePath, options: ZnodeStoreOptions = .init()
    ) throws(StoreError) -> ZnodeStore {
        try checkNotOpen(directory, "open")
        let data = StoreFiles.data(in: directory)
        let foreign = try foreignFormat(in: directory, options.fileSystem)
        if !options.isReadOnly {
            try StoreBuilder.removeTemporary(in: directory)
            try StoreBuilder.remove(StoreFiles.compacted(in: directory))
            let isThere = try StoreError.ofFiles { () throws(FileError) in try RealFileSystem().exists(data) }
            if !isThere { try StoreBuilder.makeEmpty(in: directory) }
            if foreign != nil { try StoreConversion.run(in: directory, options.fileSystem) }
        }
        try checkPages(in: directory, byteCountMax: options.pagesCheckedByteCountMax, options.fileSystem)
        if options.isReadOnly, foreign != nil { try checkLibrary(for: directory, options.fileSystem) }
        let size = (try? RealFileSystem().open(data, []).byteCount()) ?? 0
        let environment = try StoreError.ofLMDB { () throws(LMDBError) in
            try Environment.open(data.string, options: options.environmentOptions(fileByteCount: Int(clamping: size)))
        }
        return try ZnodeStore(environment, directory, options, convertedFrom: foreign)
    }

    /// Checks that the linked LMDB is supported and can read the store of a directory without a conversion.
    ///
    /// Offline tools call this first, so that they never mistake the file format of another LMDB release for
    /// corruption.
    ///
    /// - Throws: `.needsConversion` only for a file that can be converted; `.damaged` for one that cannot.
    package static func checkLibrary(for directory: FilePath, _ fileSystem: any FileSystem) throws(StoreError) {
        guard let format = try foreignFormat(in: directory, fileSystem) else { return }
        try checkPages(in: directory, byteCountMax: .max, fileSystem)
        throw StoreError(
            .needsConversion, StoreFiles.data(in: directory).string,
            "the store was written by \(format), and this program uses LMDB \(LibraryVersion.linked)")
    }

    /// Returns the format of the data file if it differs from that of the linked LMDB, and otherwise nil. Also returns
    /// nil for a missing or unreadable file, which the callers report when they read it.
    private static func foreignFormat(
        in directory: FilePath, _ fileSystem: any FileSystem
    ) throws(StoreError) -> FileFormat? {
        let data = StoreFiles.data(in: directory)
        let linked = try StoreError.ofLMDB { () throws(LMDBError) in try FileFormat.linked(for: data.string) }
        guard let file = try? fileSystem.open(data, []), let meta = try? MetaPage.read(file) else { return nil }
        return meta.format.file == linked ? nil : meta.format.file
    }

    private init(
        _ environment: Environment, _ directory: FilePath, _ options: ZnodeStoreOptions, convertedFrom: FileFormat?
    ) throws(StoreError) {
        let path = environment.path
        let found = try StoreError.ofLMDB { () throws(LMDBError) in try StoreDatabases(environment) }
        guard let databases = found else {
            throw StoreError(.notAStore, path, "open: the file lacks the store's databases")
        }
        let file = try StoreFile(environment, databases, options)
        try StoreMarker.check(file)
        if !options.isReadOnly { try file.reserveSlack(at: StoreFiles.data(in: directory)) }
        let writer = try StoreWriter(file, in: directory, options)
        state = Mutex(State(file: file, shape: writer.shape))
        self.writer = Mutex(writer)
        self.path = path
        self.directory = directory
        self.options = options
        conversionNotice = convertedFrom.map {
            "\(path): converted the store from the file format of \($0) to that of LMDB \(LibraryVersion.linked)"
        }
        fileSystem = options.fileSystem
    }

    /// Returns whether a directory has a store file. Also returns true if the check fails.
    package static func isThere(in directory: FilePath, _ fileSystem: any FileSystem) -> Bool {
        (try? fileSystem.exists(StoreFiles.data(in: directory))) ?? true
    }

    package func makeReader() throws(StorageFault) -> any ZnodeBaseReader { ZnodeStoreReader(self, try makeView()) }

    func makeView() throws(StorageFault) -> StoreView {
        do throws(StoreError) {
            return try StoreView(file)
        } catch {
            throw StorageFault(error.what, at: path, remedy: error.provesCorruption ? error.remedy : "close readers")
        }
    }

    /// Takes the file's pages out of this process's page tables.
    package func trimResidentPages() { file.residency.releaseAll() }
}
