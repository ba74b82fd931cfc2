internal import CLMDB

/// One bit for each page of a file that a probe has seen in the page cache, so that most pages cost no system call.
// Safe to share: `probe.h` accesses the bits only atomically.
@safe final class CachedPages: @unchecked Sendable {
    /// Nil if there was no address space, in which case every page is checked.
    let bits: UnsafeMutablePointer<UInt64>?

    /// The bits take memory only once they are used.
    init(pageCountMax: Int) { unsafe bits = aviary_lmdb_make_bits(pageCountMax) }

    deinit { unsafe aviary_lmdb_free_bits(bits) }
}
