internal import CLMDBPages

/// Private memory for the verified copies that a search or a cursor returns. Used by one thread at a time.
@safe package final class PageCopies {
    let state: UnsafeMutablePointer<aviary_copies>

    package init() {
        unsafe state = .allocate(capacity: 1)
        unsafe state.initialize(to: aviary_copies())
    }

    deinit {
        unsafe aviary_copies_free(state)
        unsafe state.deallocate()
    }
}
