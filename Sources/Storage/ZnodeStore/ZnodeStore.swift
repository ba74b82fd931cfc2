internal import CoreTypes
internal import LMDB
package import PosixIO
internal import Synchronization
package import SystemPackage
package import ZnodeTree

/// The znodes as of the last checkpoint, on disk, in one LMDB file: never the truth, always derived from the log.
///
/// One thread writes checkpoints; any number read, each with a reader of its own. What a checkpoint is and
/// what a crash leaves is in the article *ZnodeStore*, what the rows are in the article *RowFormat*.
// Safe to share: LMDB's environment is thread-safe; what changes is guarded by Mutexes and atomics.
package final class ZnodeStore: ZnodeBase, @unchecked Sendable {
    let environment: Environment
    let databases: StoreDatabases
    let directory: FilePath
    let options: ZnodeStoreOptions
    let fileSystem: any FileSystem
    /// For the server log; nil unless this open converted the file.
    package let conversionNotice: String?
    let readers = ReaderRegistry()
    let residency: Residency
    let state = Mutex(State())
    /// Rows that the checkpoint under way has written.
    let rowsWritten = Atomic(0)

    struct State: Sendable {
        var last: WrittenCheckpoint?
        var checkpointCount: UInt64 = 0
        var failedCheckpointCount: UInt64 = 0
        var failure: StoreError?
        /// The checkpoint under way, and when it began.
        var current: (slot: Slot, rowCount: Int, start: UInt64)?
    }

    /// The data file.
    package var path: String { environment.path }

    /// Opens the store of a directory, which exists; makes an empty one where there is none, and converts one that
    /// the other supported LMDB release wrote.
    ///
    /// The pages of a file of at most `Limits.auditedAtOpenByteCountMax`, or as many as the options say, are all read and
    /// checked first (about 30 ms for 64 MiB). Beyond that it costs a few system calls, whatever the size: nothing is read
    /// but the first pages and the marker row.
    ///
    /// What is checked is read before the file is mapped: what the disk cannot read, or what is not there, is an error then,
    /// and through the map a signal that ends the process.
    package static func open(
        _ directory: FilePath, options: ZnodeStoreOptions = .init()
    ) throws(StoreError) -> ZnodeStore {
        try checkNotOpen(directory, "open")
        let data = StoreFiles.data(in: directory)
        let foreign = try foreignFormat(in: directory, options.fileSystem)
        if !options.isReadOnly {
            try StoreMaker.removeTemporary(in: directory)
            let isThere = try StoreError.ofFiles { () throws(FileError) in try RealFileSystem().exists(data) }
            if !isThere { try StoreMaker.makeEmpty(in: directory) }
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
    /// Offline tools call this first, so that they never report a mismatch as corruption.
    ///
    /// - Throws: `.needsConversion` only for a file that can be converted; `.damaged` for one that cannot.
    package static func checkLibrary(for directory: FilePath, _ fileSystem: any FileSystem) throws(StoreError) {
        guard let format = try foreignFormat(in: directory, fileSystem) else { return }
        try checkPages(in: directory, byteCountMax: .max, fileSystem)
        throw StoreError(
            .needsConversion, StoreFiles.data(in: directory).string,
            "the store was written by \(format), and this program uses LMDB \(LibraryVersion.linked)")
    }

    /// The format of the store's file if it is not that of the linked LMDB. Nil too for a missing or unreadable file,
    /// which the callers report when they read it.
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
            throw StoreError(.notAStore, path, "open: it lacks the databases of a store")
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

    /// Whether a directory has the file of a store; also if that cannot be told.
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

    /// The same if hardly anybody has read since the last call; to be called about once a second.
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

    /// Refuses a file of a newer version, or one whose marker is damaged.
    private func checkMarker() throws(StoreError) {
        let view = try StoreError.ofLMDB { () throws(LMDBError) in try StoreView(environment, databases) }
        let key = StoreMarker.key
        let value: RawSpan?
        do throws(StorageFault) {
            value = unsafe try view.systemValue(key.span.bytes)
        } catch {
            throw StoreError(error, path: path)
        }
        guard let value else { throw StoreError(.notAStore, path, "open: it lacks the marker of a store") }
        guard let marker = StoreMarker(value: value) else {
            throw StoreError(.damaged, path, "open: the marker row's checksum does not match")
        }
        guard marker.version <= StoreMarker.versionMax else {
            throw StoreError(.newerVersion(marker.version), path, "open: format version \(marker.version)")
        }
    }

    /// Keeps the file longer than its last page: LMDB looks up to 128 KiB behind a damaged page, and beyond the end of
    /// the file that would end the process.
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
