internal import CLMDB

/// The current sizes and counters of an environment.
package struct EnvironmentInformation: Equatable, Sendable {
    /// Address space reserved.
    package var mapByteCount: Int
    /// The size of all pages ever allocated, including free pages. This is the size of the file.
    package var usedByteCount: Int
    /// The newest committed transaction.
    package var lastTransaction: UInt64
    package var readerCountMax: Int
    /// The peak number of reader slots in use.
    package var readerCount: Int
}

extension Environment {
    /// Sizes and the newest transaction. Costs no more than a few loads.
    package var information: EnvironmentInformation {
        var information = unsafe MDB_envinfo()
        unsafe mdb_env_info(pointer, &information)
        return unsafe EnvironmentInformation(
            mapByteCount: information.me_mapsize,
            usedByteCount: (information.me_last_pgno + 1) * pageByteCount,
            lastTransaction: UInt64(information.me_last_txnid), readerCountMax: Int(information.me_maxreaders),
            readerCount: Int(information.me_numreaders))
    }

    /// The address range in which the values of a transaction that begins now must be. A value outside it indicates a
    /// corrupt page.
    var valueBounds: ValueBounds {
        var bounds = ValueBounds(
            pageByteCount: UInt(pageByteCount), pageHeaderByteCount: UInt(format.pageHeaderByteCount))
        if let map = unsafe map {
            bounds.start = UInt(bitPattern: map)
            bounds.end = bounds.start + UInt(min(information.usedByteCount, mapByteCount))
        } else if pageByteCount > Self.machinePageByteCount {
            // Values are checked against page boundaries. Without the map's address, the boundaries are known only if a
            // file page is no larger than a machine page. Here it is larger, so skip the check and accept every
            // address.
            bounds.end = 0
            bounds.isElsewhereAllowed = true
        }
        return bounds
    }

    /// The address range against which the values of a write transaction are checked for corruption. Addresses outside
    /// the map are accepted, because dirty pages are on the heap. If the map's address is unknown, every address is
    /// accepted.
    var writeBounds: ValueBounds {
        var bounds = valueBounds
        bounds.isElsewhereAllowed = true
        if unsafe map == nil { bounds.end = 0 }
        return bounds
    }

    /// Turns off read-ahead (`EnvironmentOptions.readsAhead`) for an open file that has outgrown memory. This is only
    /// advice to the kernel, and a failure is ignored.
    package func stopReadingAhead() {
        if let map = unsafe map { unsafe aviary_lmdb_read_at_random(map, mapByteCount) }
    }

    /// Removes the file's pages from this process's page tables, so that they no longer count as resident memory.
    ///
    /// No data is lost, because the mapping is shared and read-only. The page cache may keep the pages, in which case
    /// the next access costs a minor fault. Safe during concurrent reads and writes. Does nothing if the map's address
    /// is unknown.
    ///
    /// - Parameter range: file offsets, in multiples of 64 KiB; nil for the whole file.
    package func releaseResidentPages(_ range: Range<Int>? = nil) throws(LMDBError) {
        guard let map = unsafe map else { return }
        let used = 0..<min(information.usedByteCount, mapByteCount)
        let part = range.map { $0.clamped(to: used) } ?? used
        guard !part.isEmpty else { return }
        try check(
            unsafe aviary_lmdb_release_pages(map + part.lowerBound, part.count), "release resident pages", path)
    }
}
