internal import CLMDBPages
internal import CoreTypes
internal import SystemPackage

/// A finished LMDB file in a read-only memory map. It holds no descriptor, and stays usable after the file is removed.
// Safe to share: it never changes, except for bits that are accessed atomically.
@safe package final class MappedFile: @unchecked Sendable {
    package struct Geometry: Equatable, Sendable {
        package var format: FileFormat
        package var pageByteCount: Int
        package var pageCount: Int
        /// Seeds the checksums that follow the pages; nil if the file has none.
        package var salt: UInt32?

        package init(format: FileFormat, pageByteCount: Int, pageCount: Int, salt: UInt32?) {
            self.format = format
            self.pageByteCount = pageByteCount
            self.pageCount = pageCount
            self.salt = salt
        }

        package var byteCount: Int { pageCount * (pageByteCount + (salt == nil ? 0 : 4)) }
    }

    package let path: String
    package let geometry: Geometry
    private let file: UnsafeMutablePointer<aviary_file>
    /// The instance that owns the map; nil for this one.
    private let owner: MappedFile?

    package static var machinePageByteCount: Int { aviary_machine_page_size() }

    /// Why a `PageProbe` cannot find out which pages are cached, and the remedy; nil if it can.
    package static var probeFailure: String? {
        let error = aviary_page_cache_error()
        guard error != 0 else { return nil }
        return
            "mincore failed (\(Errno(rawValue: error))), which slows down reads of a large store; allow mincore in the "
            + "system call filter"
    }

    /// Reads nothing from the file.
    ///
    /// - Parameter systemPath: opens the file, if `path` is only for messages.
    package init(_ path: String, systemPath: String? = nil, _ geometry: Geometry) throws(LMDBError) {
        self.path = path
        self.geometry = geometry
        unsafe file = .allocate(capacity: 1)
        unsafe file.initialize(
            to: aviary_file(
                map: nil, page_count: geometry.pageCount, page_size: geometry.pageByteCount,
                header_size: geometry.format.pageHeaderByteCount, is_lmdb_1: geometry.format == .lmdb10,
                has_checksums: geometry.salt != nil, salt: geometry.salt ?? 0, loaded: nil, path: nil, system_path: nil)
        )
        owner = nil
        allocateBits()
        try check(unsafe aviary_file_open(file, path, systemPath ?? path), "open", path)
    }

    /// Shares a file's map, but counts no page as loaded.
    package init(unloaded owner: MappedFile) {
        self.owner = owner
        path = owner.path
        geometry = owner.geometry
        unsafe file = .allocate(capacity: 1)
        unsafe file.initialize(to: owner.file.pointee)
        allocateBits()
    }

    private func allocateBits() {
        unsafe file.pointee.loaded = .allocate(capacity: aviary_file_word_count(file))
        forgetLoadedPages()
    }

    deinit {
        if owner == nil { unsafe aviary_file_close(file) }
        unsafe file.pointee.loaded.deallocate()
        unsafe file.deallocate()
    }

    /// Accepts pages that were just written, and computes their entries in the checksums that must follow all pages.
    package func seal(pages: Range<Int>, checksums: inout [UInt32]) throws(LMDBError) {
        invariant(pages.lowerBound >= 0 && pages.upperBound <= geometry.pageCount, "pages outside the file")
        invariant(checksums.count == geometry.pageCount, "one checksum for each page")
        if unsafe aviary_file_seal(file, pages.lowerBound, pages.count, &checksums) { return }
        throw LMDBError(.system(Errno.ioError.rawValue), "read back", path: path)
    }

    /// - Parameter root: 0 for an empty database.
    package func database(root: Int) -> Database { root == 0 ? .empty : unsafe Database(file: file, root: root) }

    /// The root page of a named database: 0 if it is empty, and nil if it does not exist.
    ///
    /// - Parameter mainRoot: the root of the database that lists the others.
    package func root(ofDatabaseNamed name: String, mainRoot: Int) throws(LMDBError) -> Int? {
        let key = Array(name.utf8) + (geometry.format == .lmdb10 ? [0] : [])
        let copies = PageCopies()
        defer { withExtendedLifetime(copies) {} }
        guard let value = unsafe try database(root: mainRoot).find(key.span.bytes, using: copies) else { return nil }
        // The value is an `MDB_db`. Its flags would change the order of the keys.
        let record = try value.verified()
        guard record.byteCount == 48, record.integer(at: 4, UInt16.self) == 0 else {
            throw unsafe LMDBError(corruptPage: mainRoot, of: file)
        }
        let root = record.integer(at: 40, Int.self)
        return root == -1 ? 0 : root
    }

    /// Reads and verifies pages, even if they are loaded.
    package func verify(pages: Range<Int>) throws(LMDBError) {
        invariant(pages.lowerBound >= 0 && pages.upperBound <= geometry.pageCount, "pages outside the file")
        let end = unsafe aviary_file_verify(file, pages.lowerBound, pages.count)
        guard end == pages.upperBound else { throw unsafe LMDBError(corruptPage: end, of: file) }
    }

    /// Returns a verified copy of pages, which is valid until the next use of `copies`.
    @_lifetime(borrow copies)
    package func copy(pages: Range<Int>, using copies: borrowing PageCopies) throws(LMDBError) -> RawSpan {
        let end = unsafe aviary_copy_pages(file, pages.lowerBound, pages.count, copies.state)
        guard end == pages.upperBound else { throw unsafe LMDBError(corruptPage: end, of: file) }
        let bytes = unsafe RawSpan(
            mapped: copies.state.pointee.pages.bytes, byteCount: pages.count * geometry.pageByteCount)
        return unsafe _overrideLifetime(bytes, borrowing: copies)
    }

    /// Brings pages into the page cache, without holding the lock of the address space while it waits.
    package func load(pages: Range<Int>) { unsafe aviary_file_request(file, pages.lowerBound, pages.count, true) }

    /// Makes the next use of each page check that it is cached and readable, because the kernel may have evicted it.
    package func forgetLoadedPages() { unsafe aviary_file_forget_loaded(file) }

    /// Removes the pages from this process's resident memory. The next access to a cached page costs a minor fault.
    package func releaseResidentPages() { unsafe aviary_file_release(file) }
}

extension LMDBError {
    init(corruptPage page: Int, of file: UnsafePointer<aviary_file>) {
        let offset = unsafe page &* file.pointee.page_size
        unsafe self.init(.corrupted, "page \(page) (offset \(offset))", path: String(cString: file.pointee.path))
    }
}

extension RawSpan {
    @_lifetime(immortal)
    @unsafe init(mapped start: UnsafePointer<UInt8>?, byteCount: Int) {
        let bytes = unsafe RawSpan(_unsafeBytes: UnsafeRawBufferPointer(start: start, count: byteCount))
        self = unsafe _overrideLifetime(bytes, borrowing: ())
    }

    /// Valid while the span is.
    @unsafe var start: UnsafePointer<UInt8>? {
        unsafe withUnsafeBytes { unsafe $0.baseAddress?.assumingMemoryBound(to: UInt8.self) }
    }
}
