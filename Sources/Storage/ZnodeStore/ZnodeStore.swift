internal import CoreTypes
internal import LMDB
package import PosixIO
internal import Synchronization
package import SystemPackage
package import ZnodeTree

/// The znodes as of the last checkpoint, in one LMDB file. The store is derived from the transaction log, which is the
/// source of truth.
///
/// One thread writes checkpoints. Any number of threads may read, each with its own reader. The article *ZnodeStore*
/// covers checkpoints and crashes, and the article *RowFormat* covers the rows.
// Safe to share: LMDB's environment is thread-safe, and Mutexes and atomics guard the mutable state.
package final class ZnodeStore: ZnodeBase, @unchecked Sendable {
    let environment: Environment
    let databases: StoreDatabases
    let directory: FilePath
    let options: ZnodeStoreOptions
    let fileSystem: any FileSystem
    /// A message for the server log, saying that the data file was converted between the formats of LMDB 0.9 and 1.0.
    /// Nil unless that happened when this instance was opened.
    package let conversionNotice: String?
    let readers = ReaderRegistry()
    let residency: Residency
    let state = Mutex(State())
    /// The number of rows that the current checkpoint has written.
    let rowsWritten = Atomic(0)

    struct State: Sendable {
        var last: WrittenCheckpoint?
        var checkpointCount: UInt64 = 0
        var failedCheckpointCount: UInt64 = 0
        var failure: StoreError?
        /// The checkpoint in progress, and its start time.
        var current: (slot: Slot, rowCount: Int, start: UInt64)?
    }

    /// The data file.
    package var path: String { environment.path }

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
            let isThere = try StoreError.ofFiles { () throws(FileError) in try RealFileSystem().exists(data) }
            if !isThere { try StoreBuilder.makeEmpty(in: directory) }
            if foreign != nil { try StoreConversion.run(in: directory, options.fileSystem) }
        }
        try checkPages(in: directory, byteCountMax: options.pagesCheckedByteCountMax, options.fileSystem)
        if options.isReadOnly, foreign != nil { try checkLibrary(for: directory, options.fileSystem) }
        let environment = try StoreError.ofLMDB { () throws(LMDBError) in
            try Environment.open(data.string, options: environmentOptions(options, data))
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
        self.environment = environment
        self.databases = databases
        self.directory = directory
        self.options = options
        conversionNotice = convertedFrom.map {
            "\(path): converted the store from the file format of \($0) to that of LMDB \(LibraryVersion.linked)"
        }
        fileSystem = options.fileSystem
        let memory = AllowedMemory.byteCount ?? 0
        residency = Residency(
            environment, byteCountMax: options.residentByteCountMax ?? max(memory / 8, ZnodeStore.residentByteCountMin))
        try checkMarker()
        if !options.isReadOnly { try reserveSlack() }
    }

    /// Returns whether a directory has a store file. Also returns true if the check fails.
    package static func isThere(in directory: FilePath, _ fileSystem: any FileSystem) -> Bool {
        (try? fileSystem.exists(StoreFiles.data(in: directory))) ?? true
    }

    package func makeReader() throws(StorageFault) -> any ZnodeBaseReader { try makeStoreReader() }

    /// A reader of the last checkpoint.
    package func makeStoreReader() throws(StorageFault) -> ZnodeStoreReader {
        do throws(LMDBError) {
            return ZnodeStoreReader(self, try StoreView(environment, databases))
        } catch {
            throw StorageFault("\(error.operation): \(error.kind.text)", at: path, remedy: "close readers")
        }
    }

    /// Takes the file's pages out of this process's page tables.
    package func trimResidentPages() { residency.releaseAll() }

    /// Releases the file's resident pages if almost no reads happened since the last call. Call this about once a
    /// second.
    package func trimResidentPagesIfIdle() { residency.releaseIfIdle() }

    private static func environmentOptions(
        _ options: ZnodeStoreOptions, _ data: FilePath
    ) -> EnvironmentOptions {
        var made = EnvironmentOptions()
        made.mapByteCount = options.mapByteCount
        made.readerCountMax = options.readerCountMax
        made.isReadOnly = options.isReadOnly
        let size = (try? RealFileSystem().open(data, []).byteCount()) ?? 0
        made.readsAhead = options.readsAhead(inFileOf: Int(clamping: size))
        return made
    }

    /// Checks the row that records the store's format version (`StoreMarker`). Throws if it is missing or corrupt, or
    /// if the version is too new.
    private func checkMarker() throws(StoreError) {
        let view = try StoreError.ofLMDB { () throws(LMDBError) in try StoreView(environment, databases) }
        let key = StoreMarker.key
        let value: RawSpan?
        do throws(StorageFault) {
            value = unsafe try view.systemValue(key.span.bytes)
        } catch {
            throw StoreError(error, path: path)
        }
        guard let value else { throw StoreError(.notAStore, path, "open: the file lacks the store's marker row") }
        guard let marker = StoreMarker(value: value) else {
            throw StoreError(.damaged, path, "open: the marker row's checksum does not match")
        }
        guard marker.version <= StoreMarker.versionMax else {
            throw StoreError(.newerVersion(marker.version), path, "open: format version \(marker.version)")
        }
    }

    /// Extends the data file so that unused space follows its last page. A corrupt page can make LMDB read up to 128
    /// KiB past that page, and a mapped read beyond the end of the file would kill the process.
    func reserveSlack() throws(StoreError) {
        let wanted = UInt64(environment.information.usedByteCount + ZnodeStore.slackByteCount / 2)
        let data = StoreFiles.data(in: directory)
        try StoreError.ofFiles { () throws(FileError) in
            let file = try fileSystem.open(data, [.write])
            if try file.byteCount() < wanted { try file.resize(to: wanted + UInt64(ZnodeStore.slackByteCount / 2)) }
        }
    }

    private static let residentByteCountMin = 192 * 1_048_576
    private static let slackByteCount = 1_048_576
}
