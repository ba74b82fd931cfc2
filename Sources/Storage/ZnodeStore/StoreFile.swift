internal import CoreTypes
internal import LMDB
internal import PosixIO
internal import Synchronization
internal import SystemPackage

/// An open data file. A store has one, and a second one during a compaction.
final class StoreFile: Sendable {
    let environment: Environment
    let databases: StoreDatabases
    let residency: Residency
    private let options: ZnodeStoreOptions
    private let runs: Mutex<Runs>

    private struct Runs {
        /// Empty until the first checkpoint that may write a run.
        var databases: [Database]
        /// The set that was read last.
        var cached: RunSet?
    }

    private static let slackByteCount = 1_048_576

    init(_ environment: Environment, _ databases: StoreDatabases, _ options: ZnodeStoreOptions) throws(StoreError) {
        self.environment = environment
        self.databases = databases
        self.options = options
        residency = Residency(environment, byteCountMax: options.residentByteCountMax)
        let slots = try StoreError.ofLMDB { () throws(LMDBError) in try StoreDatabases.runs(in: environment) }
        runs = Mutex(Runs(databases: slots))
    }

    var path: String { environment.path }
    var tuning: StoreTuning { options.tuning }
    var usedByteCount: Int { environment.information.usedByteCount }
    var probeFailure: String? { environment.probeFailure }
    var runDatabases: [Database] { runs.withLock { $0.databases } }

    func beginReading() throws(StoreError) -> ReadTransaction {
        try StoreError.ofLMDB { () throws(LMDBError) in try environment.beginReading() }
    }

    func beginWriting() throws(StoreError) -> WriteTransaction {
        try StoreError.ofLMDB { () throws(LMDBError) in try environment.beginWriting() }
    }

    @_lifetime(borrow transaction)
    func systemValue(_ key: RawSpan, _ transaction: borrowing ReadTransaction) throws(StoreError) -> RawSpan? {
        do throws(LMDBError) { return try transaction.value(databases.system, key) } catch { throw StoreError(error) }
    }

    /// Creates the run databases in a transaction of their own. A read transaction can use only the databases that were
    /// known when it began, and that includes every transaction that can see a run.
    func makeRunDatabases() throws(StoreError) {
        guard runDatabases.isEmpty else { return }
        let made = try StoreDatabases.makeRuns(in: environment)
        runs.withLock { $0.databases = made }
    }

    /// Returns the runs that a transaction sees, or nil if there are none.
    func runSet(_ transaction: borrowing ReadTransaction) throws(StoreError) -> RunSet? {
        let key = RunTable.key
        guard let value = unsafe try systemValue(key.span.bytes, transaction) else {
            runs.withLock { $0.cached = nil }
            return nil
        }
        let known = runs.withLock { $0 }
        guard let table = RunTable(value: value), !known.databases.isEmpty else {
            throw StoreError(.damaged, path, "system: the table of runs is corrupt")
        }
        if let cached = known.cached, cached.table == table { return cached }
        let made = try RunSet(table, transaction, self, slots: known.databases, former: known.cached)
        runs.withLock { $0.cached = made }
        return made
    }

    /// Adjusts the file to its new size. Ignores failures, because the commit is already durable.
    ///
    /// - Parameter location: the file's current name.
    func didCommit(at location: FilePath) {
        try? reserveSlack(at: location)
        if !options.readsAhead(inFileOf: usedByteCount) { environment.stopReadingAhead() }
    }

    /// Extends the file so that unused space follows its last page. A corrupt page can make LMDB read up to 128 KiB
    /// past that page, and a mapped read beyond the end of the file would kill the process.
    func reserveSlack(at location: FilePath) throws(StoreError) {
        let wanted = UInt64(usedByteCount + Self.slackByteCount / 2)
        try StoreError.ofFiles { () throws(FileError) in
            let file = try options.fileSystem.open(location, [.write])
            if try file.byteCount() < wanted { try file.resize(to: wanted + UInt64(Self.slackByteCount / 2)) }
        }
    }
}
