internal import CIntrinsics

/// Returns the CRC-32C (Castagnoli) of a span, using the CPU's instruction if it is available.
///
/// `crc32c(b, continuing: crc32c(a))` equals the checksum of `a` followed by `b`. The transaction log, the store's
/// files and snapshots use this checksum on disk.
package func crc32c(_ bytes: RawSpan, continuing checksum: UInt32 = 0) -> UInt32 {
    unsafe bytes.withUnsafeBytes { unsafe aviary_crc32c(checksum, $0.baseAddress, $0.count) }
}

/// A table-driven CRC-32C, which tests use as the reference for `crc32c`.
package func crc32cFromTable(_ bytes: RawSpan, continuing checksum: UInt32 = 0) -> UInt32 {
    unsafe bytes.withUnsafeBytes { unsafe aviary_crc32c_table(checksum, $0.baseAddress, $0.count) }
}

/// Returns a seeded 64-bit hash of a span. The hash is written to disk, so it must be the same on every machine and in
/// every version.
///
/// The store uses it as the checksum of each row, and the tree digest is a sum of such hashes. It does not resist
/// deliberate collisions, because its constants are public.
package func hash64(_ bytes: RawSpan, seed: UInt64) -> UInt64 {
    unsafe bytes.withUnsafeBytes { unsafe aviary_hash64(seed, $0.baseAddress, $0.count) }
}

/// Returns `hash64` with seed 0. This is an overload because a default argument costs an extra call across modules.
package func hash64(_ bytes: RawSpan) -> UInt64 { hash64(bytes, seed: 0) }
