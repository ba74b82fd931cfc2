internal import CLMDB

/// Searches for many keys at once, and never waits for the disk.
///
/// LMDB offers neither, so this reads its pages directly (`probe.h`). The searches advance in lockstep, which overlaps
/// their CPU cache misses. A search stops at a page that is not in the page cache. It checks all offsets, but reports
/// no corruption: a key that it does not find must be looked up with `ReadTransaction.value`.
///
/// Used by one thread at a time, with the transactions of one environment.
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
    /// One bit for each page that was seen in the page cache, so that most pages cost no system call.
    private var cached: [UInt64] = []

    private let remembers: Bool

    /// - Parameter remembers: false for a probe that is used only a few times, and so checks every page.
    package init(remembers: Bool = true) { self.remembers = remembers }

    /// Makes later searches check each page again, because the kernel may have evicted it.
    package mutating func forgetCachedPages() { cached.removeAll(keepingCapacity: true) }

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
        let (environment, bounds) = (transaction.environment, transaction.handle.bounds)
        guard let map = unsafe environment.map else { return }
        let pageCount = Int(bounds.end - bounds.start) / environment.pageByteCount
        if remembers, cached.count <= pageCount / 64 {
            cached += repeatElement(0, count: pageCount / 64 + 1 - cached.count)
        }
        let count = unsafe searches.count
        unsafe cached.withUnsafeMutableBufferPointer { cached in
            let pages = unsafe aviary_pages(
                map: map.assumingMemoryBound(to: UInt8.self), page_count: pageCount,
                page_size: environment.pageByteCount, header_size: environment.format.pageHeaderByteCount,
                is_lmdb_1: environment.format == .lmdb10, cached: cached.isEmpty ? nil : cached.baseAddress)
            unsafe aviary_lmdb_probe(pages, &searches, count)
        }
    }

    package func outcome(of index: Int) -> Outcome {
        let search = unsafe searches[index]
        if unsafe search.is_cold { return unsafe .cold(page: search.page) }
        guard let value = unsafe search.value else { return .notFound }
        return unsafe .found(Value(buffer: UnsafeRawBufferPointer(start: value, count: search.value_size)))
    }
}

extension ReadTransaction {
    /// The root page of a database, for `PageProbe`. It is -1, which finds nothing, if the database is empty or missing.
    package func rootPage(ofDatabaseNamed name: String) -> Int {
        let key = Array(name.utf8) + (environment.format == .lmdb10 ? [0] : [])
        // Database 1 holds an `MDB_db` for each named database, and the last field of that record is the root.
        guard let record = unsafe try? value(Database(handle: 1), key.span.bytes), record.byteCount == 48 else {
            return -1
        }
        return unsafe record.unsafeLoadUnaligned(fromByteOffset: 40, as: Int.self)
    }

    /// Waits for the pages at which a probe of this transaction stopped.
    package func load(pages: [Int]) {
        unsafe aviary_lmdb_load(environment.map, environment.pageByteCount, pages, pages.count)
    }
}
