/// The settings of a replica's `Journal`.
package struct JournalOptions: Sendable {
    /// How long changes are kept for the change feed. Zero records only results.
    package var retentionMilliseconds: UInt64 = 0
    /// The limit on the files' total size, which takes precedence over the time.
    package var byteCountMax = 64 * 1_048_576
    /// The uncompressed size at which a block is closed.
    package var blockByteCount = 65_536
    /// The size at which a page of the feed ends.
    package var pageByteCount = 262_144
    /// The memory for the ACLs that were set within the feed; see `LatestACLs`.
    package var aclByteCountMax = 64 * 1_048_576

    package init() {}

    package var keepsChanges: Bool { retentionMilliseconds > 0 }
    /// The uncompressed size of the blocks that are written together.
    package var fileByteCount: Int { min(64 * blockByteCount, byteCountMax / 4) }
}
