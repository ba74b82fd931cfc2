internal import CLMDB
internal import CoreTypes
internal import Synchronization

/// An open LMDB data file. It supports one writer and many readers, which never block each other.
///
/// Opened as a single file (`MDB_NOSUBDIR`), with reader slots bound to transactions and not to threads (`MDB_NOTLS`),
/// so that a read transaction may move between threads as long as one uses it at a time. A commit is durable when it
/// returns: LMDB syncs the pages, then writes the meta page through a descriptor opened with `O_DSYNC`.
///
/// Read transactions are pooled: after the first few, beginning one costs no allocation and no lock of the file.
///
/// - Important: two processes must never open the same file, because they would not see each other's readers. The
///   caller must hold the directory lock. `open` refuses to open a file twice in one process.
// Safe to share: LMDB's environment is thread-safe, and the pool is guarded by a Mutex.
@safe package final class Environment: @unchecked Sendable {
    /// LMDB's handle; valid until `deinit`.
    let pointer: OpaquePointer
    /// The data file, as it appears in errors.
    package let path: String
    let format: FileFormat
    /// Address space reserved, in bytes.
    package let mapByteCount: Int
    /// The file's page size, which is the page size of the machine that created it.
    package let pageByteCount: Int
    /// The page size of this machine.
    package static var machinePageByteCount: Int { aviary_lmdb_machine_page() }
    /// The address of the memory map; nil if it cannot be determined.
    let map: UnsafeMutableRawPointer?
    let cachedPages: CachedPages
    /// Read transactions that are reset and wait for reuse.
    let pool = Mutex<[ReadHandle]>([])
    /// Nil after another environment has taken over this one's file name.
    private let identity: Mutex<EnvironmentIdentity?>

    /// Opens the data file at `path`. Creates it if necessary, readable only by this user.
    ///
    /// Before its first commit, a new file is neither durable nor valid after a crash. Callers must therefore create it
    /// under a temporary name.
    package static func open(_ path: String, options: EnvironmentOptions = .init()) throws(LMDBError) -> Environment {
        let format = try FileFormat.linked(for: path)
        let identity = try EnvironmentIdentity(of: path)
        guard EnvironmentIdentity.enter(identity) else { throw LMDBError(.openTwice, "open", path: path) }
        do throws(LMDBError) {
            let pointer = unsafe try openedEnvironment(path, options)
            return unsafe Environment(pointer, path: path, options, format: format, identity: identity)
        } catch {
            EnvironmentIdentity.leave(identity)
            throw error
        }
    }

    /// Whether this process has the data file at `path` open.
    package static func isOpen(_ path: String) throws(LMDBError) -> Bool {
        EnvironmentIdentity.contains(try EnvironmentIdentity(of: path))
    }

    private init(
        _ pointer: OpaquePointer, path: String, _ options: EnvironmentOptions, format: FileFormat,
        identity: EnvironmentIdentity
    ) {
        var information = unsafe MDB_envinfo()
        unsafe mdb_env_info(pointer, &information)
        var statistics = MDB_stat()
        unsafe mdb_env_stat(pointer, &statistics)
        unsafe self.pointer = pointer
        self.path = options.finalPath ?? path
        self.format = format
        self.identity = Mutex(identity)
        mapByteCount = unsafe information.me_mapsize
        pageByteCount = Int(statistics.ms_psize)
        cachedPages = CachedPages(pageCountMax: mapByteCount / pageByteCount)
        let (device, inode, _) = (try? EnvironmentIdentity.status(of: path, reportedAs: path)) ?? (0, 0, 0)
        unsafe map = UnsafeMutableRawPointer(
            bitPattern: unsafe aviary_lmdb_find_map(path, device, inode, UInt64(mapByteCount)))
    }

    /// Closes the file. Every transaction holds its environment, so none is open by now.
    deinit {
        pool.withLock { handles in
            for handle in handles { handle.end() }
            handles.removeAll()
        }
        unsafe aviary_lmdb_close(pointer)
        if let identity = identity.withLock({ $0 }) { EnvironmentIdentity.leave(identity) }
    }

    /// Records that this environment's file was renamed over the file of `replaced`, which may stay open.
    package func takeName(of replaced: Environment) {
        let name = replaced.identity.withLock { exchange(&$0, with: nil) }
        if let former = identity.withLock({ exchange(&$0, with: name) }) { EnvironmentIdentity.leave(former) }
    }

    private static func openedEnvironment(
        _ path: String, _ options: EnvironmentOptions
    ) throws(LMDBError) -> OpaquePointer {
        var made: OpaquePointer?
        try check(unsafe mdb_env_create(&made), "create environment", path)
        guard let pointer = unsafe made else { throw LMDBError(.fatal, "create environment", path: path) }
        do throws(LMDBError) {
            unsafe try configure(pointer, path, options)
            return unsafe pointer
        } catch {
            unsafe aviary_lmdb_close(pointer)
            throw error
        }
    }

    private static func configure(
        _ pointer: OpaquePointer, _ path: String, _ options: EnvironmentOptions
    ) throws(LMDBError) {
        var flags = UInt32(MDB_NOSUBDIR | MDB_NOTLS)
        if !options.readsAhead { flags |= UInt32(MDB_NORDAHEAD) }
        if options.isReadOnly { flags |= UInt32(MDB_RDONLY) }
        let mapByteCount = options.reducesMap ? AddressSpace.fitting(options.mapByteCount) : options.mapByteCount
        try check(unsafe mdb_env_set_mapsize(pointer, mapByteCount), "reserve the map", path)
        try check(unsafe mdb_env_set_maxdbs(pointer, UInt32(options.databaseCountMax)), "reserve databases", path)
        try check(unsafe mdb_env_set_maxreaders(pointer, UInt32(options.readerCountMax)), "reserve readers", path)
        try check(unsafe aviary_lmdb_open_exclusive(pointer, path, flags, 0o600), "open", path)
        unsafe aviary_lmdb_explain_assertions(pointer, options.finalPath ?? path)
    }
}

/// How an environment is opened. There is no option that trades durability for speed: a commit is always synced.
package struct EnvironmentOptions: Sendable {
    /// The address space to reserve, which is also the maximum file size. It is reduced if it does not fit. The default
    /// is large because a reservation costs no memory, and LMDB cannot grow a map while transactions are open.
    package var mapByteCount = 1 << 40
    /// False for the copy of an open file, which needs a map of the same size.
    package var reducesMap = true
    /// The maximum number of named databases.
    package var databaseCountMax = 60
    /// The maximum number of concurrent read transactions.
    package var readerCountMax = 126
    /// Whether the kernel reads ahead on a page cache miss. That helps while the file fits in memory. Beyond that,
    /// read-ahead evicts useful pages.
    package var readsAhead = true
    /// Opens for reading only; fails when the file does not exist.
    package var isReadOnly = false
    /// The path to which a temporary file will be renamed while it is open. Errors show this path.
    package var finalPath: String?

    package init() {}
}

/// How much address space a map may take.
enum AddressSpace {
    /// The smallest map to try. If even that does not fit, LMDB reports the system's error.
    private static let byteCountMin = 1_048_576
    /// A multiple of every machine's page size.
    private static let unit = 65_536

    /// What the rest of the process may still map, mostly for the stacks and allocator arenas of its threads.
    private static let spareByteCountMax = 2 << 30

    /// Reduces the wanted size until two such maps fit with space to spare, because a compaction builds a second store. A
    /// machine with 39-bit addresses has only 512 GiB, and a process may be limited to less.
    static func fitting(_ wanted: Int) -> Int {
        var byteCount = min(max(wanted, byteCountMin), Int.max / 4)
        while byteCount > byteCountMin, aviary_lmdb_has_room(2 * byteCount + min(2 * byteCount, spareByteCountMax)) == 0
        {
            byteCount = max(byteCount - byteCount / 16, byteCountMin)
        }
        return byteCount / unit * unit
    }
}
