internal import CLMDB

/// Brings a database's next leaf page into the CPU cache, ahead of a long pass in key order. It has no other effect.
///
/// The leaves are scattered over the file, so the CPU's own prefetching cannot follow them.
@safe package struct LeafPrefetch {
    private var pass: aviary_pass
    private var hasBegun = false

    /// - Parameter root: from `ReadTransaction.rootPage`.
    package init(root: Int) { unsafe pass = aviary_pass(root: root, limit: nil, limit_size: 0) }

    /// Call this with ascending keys, and always with the transaction that the root is from. It reads the pages that a
    /// lookup of `key` would read.
    @inline(__always)
    package mutating func advance(to key: RawSpan, in transaction: borrowing ReadTransaction) {
        let (start, count) = (unsafe key.withUnsafeBytes { $0.baseAddress }, key.byteCount)
        guard let bytes = unsafe start?.assumingMemoryBound(to: UInt8.self),
            unsafe !hasBegun || aviary_lmdb_leaves_leaf(&pass, bytes, count), let pages = unsafe transaction.pages
        else { return }
        hasBegun = true
        unsafe aviary_lmdb_enter_leaf(pages, &pass, bytes, count)
    }
}
