internal import CLMDB
internal import CoreTypes
internal import SystemPackage

/// Searches for many keys at once, and never waits for the disk.
///
/// LMDB offers neither, so this reads its pages directly (`probe.h`). The searches advance in lockstep, which overlaps
/// their CPU cache misses. A search stops at a page that is not in the page cache. It checks all offsets, but reports
/// no corruption: a key that it does not find must be looked up with `ReadTransaction.value`.
///
/// Used by one thread at a time.
@safe package struct PageProbe: ~Copyable {
    /// A value in the memory map. It is valid while the transaction that found it is open.
    @safe package struct Value {
        fileprivate let buffer: UnsafeRawBufferPointer

        @_lifetime(borrow transaction)
        package func bytes(in transaction: borrowing ReadTransaction) -> RawSpan {
            unsafe _overrideLifetime(RawSpan(_unsafeBytes: buffer), borrowing: transaction)
        }
    }

    package enum Outcome {
        /// A value in overflow pages is reported as empty.
        case found(Value)
        case notFound
        case cold(page: Int)
    }

    private var searches: [aviary_search] = unsafe []
    /// Whether checking a page also records the state of its aligned group of 64, which saves system calls.
    package var checksNeighbors = false

    private static let machinePageByteCount = Environment.machinePageByteCount

    package init() {}

    package mutating func removeAll() { unsafe searches.removeAll(keepingCapacity: true) }

    /// Adds a search. The key's memory must stay valid until `run` returns.
    @unsafe package mutating func add(_ key: RawSpan, root: Int) {
        var search = unsafe aviary_search()
        unsafe search.key = key.withUnsafeBytes { unsafe $0.baseAddress?.assumingMemoryBound(to: UInt8.self) }
        unsafe search.key_size = key.byteCount
        unsafe search.page = root
        unsafe searches.append(search)
    }

    package mutating func run(in transaction: borrowing ReadTransaction) {
        guard var pages = unsafe transaction.pages else { return }
        unsafe pages.checks_neighbors = checksNeighbors && pages.page_size == Self.machinePageByteCount
        let count = unsafe searches.count
        unsafe aviary_lmdb_probe(pages, &searches, count)
    }

    package func outcome(of index: Int) -> Outcome {
        let search = unsafe searches[index]
        if unsafe search.is_cold { return unsafe .cold(page: search.page) }
        guard let value = unsafe search.value else { return .notFound }
        return unsafe .found(Value(buffer: UnsafeRawBufferPointer(start: value, count: search.value_size)))
    }
}

extension Environment {
    /// Why a `PageProbe` cannot find out which pages are cached, and the remedy; nil if it can.
    package var probeFailure: String? {
        guard let map = unsafe map else {
            return "/proc/self/maps does not list the store, so disk reads delay all clients; mount /proc"
        }
        let error = unsafe aviary_lmdb_probe_error(map)
        guard error != 0 else { return nil }
        return
            "mincore failed (\(Errno(rawValue: error))), which slows down reads of a large store; allow mincore in the "
            + "system call filter"
    }
}

extension ReadTransaction {
    /// Nil if the address of the map is unknown.
    var pages: aviary_pages? {
        guard let map = unsafe environment.map else { return nil }
        return unsafe aviary_pages(
            map: map.assumingMemoryBound(to: UInt8.self),
            page_count: Int(handle.bounds.end - handle.bounds.start) / environment.pageByteCount,
            page_size: environment.pageByteCount, header_size: environment.format.pageHeaderByteCount,
            is_lmdb_1: environment.format == .lmdb10, cached: environment.cachedPages.bits, checks_neighbors: false)
    }

    /// Whether the header of a leaf page accounts for all of its rows. Also true if the address of the map is unknown.
    ///
    /// - Parameter key: a cursor's key in a database that was only appended to.
    package func isCompleteAppendedPage(holding key: RawSpan) -> Bool {
        guard let pages = unsafe pages else { return true }
        return unsafe key.withUnsafeBytes { unsafe aviary_lmdb_is_complete(pages, $0.baseAddress) }
    }

    /// Estimates the used share of a database's leaf pages from a random sample. This may wait for the disk.
    package func leafFill(ofDatabaseNamed name: String, sampleCount: Int) -> Double {
        guard let pages = unsafe pages else { return 1 }
        let root = rootPage(ofDatabaseNamed: name)
        var random = SplitMix64(seed: transactionID)
        var (used, total) = (0.0, 0.0)
        for _ in 0..<sampleCount {
            var weight = 0.0
            let byteCount = unsafe aviary_lmdb_sample_leaf(pages, root, random.next(), &weight)
            used += weight * Double(byteCount)
            total += weight * Double(environment.pageByteCount)
        }
        return used / total
    }

    /// The root page of a database, for `PageProbe`. It is -1, which finds nothing, if the database is empty or missing.
    package func rootPage(ofDatabaseNamed name: String) -> Int {
        let key = Array(name.utf8) + (environment.format == .lmdb10 ? [0] : [])
        // Database 1 holds an `MDB_db` for each named database, and the last field of that record is the root.
        guard let record = unsafe try? value(Database(handle: 1), key.span.bytes), record.byteCount == 48 else {
            return -1
        }
        return unsafe record.unsafeLoadUnaligned(fromByteOffset: 40, as: Int.self)
    }

    /// Waits for the pages at which a probe stopped. Pages beyond this transaction's file are ignored.
    package func load(pages numbers: [Int]) {
        var file: mdb_filehandle_t = -1
        guard let pages = unsafe pages, unsafe mdb_env_get_fd(environment.pointer, &file) == 0 else { return }
        unsafe aviary_lmdb_load(pages, file, numbers, numbers.count)
    }

    /// Makes all probes of this file check each page again, because the kernel may have evicted it.
    package func forgetCachedPages() { if let pages = unsafe pages { unsafe aviary_lmdb_forget_cached(pages) } }
}
