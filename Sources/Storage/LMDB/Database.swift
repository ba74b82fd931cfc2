internal import CLMDBPages

/// One B-tree of a `MappedFile`. It has no reference count, so the caller must keep the file for as long as it uses the
/// database, its cursors or its values.
@safe package struct Database {
    let file: UnsafePointer<aviary_file>?
    let root: Int

    package static var empty: Database { unsafe Database(file: nil, root: 0) }

    /// Returns nil if verified pages prove that the key is absent. May wait for the disk.
    ///
    /// - Parameter copies: holds the value until its next use.
    package func find(_ key: RawSpan, using copies: PageCopies) throws(LMDBError) -> StoredValue? {
        var search = unsafe search(for: key)
        unsafe aviary_find(&search, copies.state)
        switch unsafe search.outcome {
        case .found: return unsafe StoredValue(file: search.file, row: search.row, copies: copies.state)
        case .absent: return nil
        case .corrupt, .cold: throw unsafe LMDBError(corruptPage: search.page, of: search.file)
        }
    }

    func search(for key: RawSpan) -> aviary_search {
        unsafe aviary_search(
            file: file, key: key.start, key_size: key.byteCount, page: root, index: 0, outcome: .absent,
            row: aviary_row())
    }
}

/// The value of a row. A long one has pages of its own, which are read only on demand.
@safe package struct StoredValue {
    let file: UnsafePointer<aviary_file>
    let row: aviary_row
    let copies: UnsafeMutablePointer<aviary_copies>

    package var byteCount: Int { unsafe row.value_size }

    @inline(__always)
    @_lifetime(immortal)
    package func verified() throws(LMDBError) -> RawSpan {
        var row = unsafe row
        if unsafe row.overflow != 0, case let page = unsafe aviary_copy_value(file, &row, copies), page != 0 {
            throw unsafe LMDBError(corruptPage: page, of: file)
        }
        return unsafe RawSpan(mapped: row.value, byteCount: row.value_size)
    }

    /// Saves the copy of a long value, for a caller that copies the bytes itself and knows their hash.
    @_lifetime(immortal)
    package func unverified() throws(LMDBError) -> RawSpan {
        if unsafe row.overflow != 0, case let page = unsafe aviary_load_value(file, row), page != 0 {
            throw unsafe LMDBError(corruptPage: page, of: file)
        }
        return unsafe RawSpan(mapped: row.value, byteCount: row.value_size)
    }
}
