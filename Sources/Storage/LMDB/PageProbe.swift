internal import CLMDBPages

/// Searches for many keys at once, and never waits for the disk.
///
/// The searches advance in lockstep, which overlaps their CPU cache misses. A search stops at a page that is not in the page
/// cache. The outcomes are unverified hints. Used by one thread at a time.
@safe package struct PageProbe: ~Copyable {
    /// The place of a row. It is valid while its file is mapped.
    @safe package struct Place {
        fileprivate let file: UnsafePointer<aviary_file>
        fileprivate let page: Int
        fileprivate let index: Int

        /// Returns the verified value. Returns nil if the place has another key or is corrupt, which `Database.find` reports.
        package func value(of key: RawSpan, using copies: PageCopies) -> StoredValue? {
            var search = unsafe Database(file: file, root: page).search(for: key)
            unsafe search.index = index
            unsafe aviary_confirm(&search, copies.state)
            return unsafe search.outcome == .found
                ? StoredValue(file: file, row: search.row, copies: copies.state) : nil
        }
    }

    /// A value in the map. It is valid while its file is mapped.
    @safe package struct Value {
        /// Nil for a value in overflow pages.
        package let place: Place?
        fileprivate let start: UnsafePointer<UInt8>?
        fileprivate let byteCount: Int

        package var bytes: RawSpan {
            @_lifetime(immortal)
            get { unsafe RawSpan(mapped: start, byteCount: byteCount) }
        }
    }

    /// A page that is not in the page cache. It is valid while its file is mapped.
    @safe package struct ColdPage {
        fileprivate let file: UnsafePointer<aviary_file>
        package let number: Int
    }

    package enum Outcome {
        /// A value in overflow pages is reported as empty.
        case found(Value)
        case absent
        case cold(ColdPage)
        /// `Database.find` reports the details.
        case corrupt
    }

    private var searches: [aviary_search] = unsafe []

    package init() {}

    package mutating func removeAll() { unsafe searches.removeAll(keepingCapacity: true) }

    /// Adds a search. The key's memory must stay valid until `run` returns.
    @unsafe package mutating func add(_ key: RawSpan, in database: Database) {
        unsafe searches.append(database.search(for: key))
    }

    package mutating func run() {
        let count = unsafe searches.count
        unsafe aviary_probe(&searches, count)
    }

    package func outcome(of index: Int) -> Outcome {
        let search = unsafe searches[index]
        switch unsafe search.outcome {
        case .found:
            guard unsafe search.row.overflow == 0 else {
                return unsafe .found(Value(place: nil, start: nil, byteCount: 0))
            }
            let place = unsafe Place(file: search.file, page: search.page, index: search.index)
            return unsafe .found(Value(place: place, start: search.row.value, byteCount: search.row.value_size))
        case .absent: return .absent
        case .cold: return unsafe .cold(ColdPage(file: search.file, number: search.page))
        case .corrupt: return .corrupt
        }
    }

    /// Reads pages from the disk in parallel, and verifies them. The next search reports a failure.
    ///
    /// - Parameter blockByteCount: the size of the aligned block to read around each page, if that is more than the page.
    package static func load(_ pages: [ColdPage], blockByteCount: Int) {
        // The last page usually arrives last, so the thread sleeps only once.
        for (index, page) in pages.enumerated() {
            let file = unsafe page.file.pointee
            let blockCount = unsafe max(blockByteCount / file.page_size, 1)
            let first = page.number - page.number % blockCount
            let count = unsafe min(blockCount, file.page_count - first)
            unsafe aviary_file_request(page.file, first, count, index == pages.count - 1)
        }
        for page in pages { unsafe aviary_file_verify(page.file, page.number, 1) }
    }
}
