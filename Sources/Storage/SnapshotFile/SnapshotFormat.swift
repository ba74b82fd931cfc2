/// The constants of the file format, version 1. The article *Format* explains them.
enum SnapshotFormat {
    /// "AVIARYSN", read as a little-endian integer.
    static let magic: UInt64 = 0x4E53_5952_4149_5641
    /// "AVIARYSE", the last eight bytes of a complete file.
    static let trailerMagic: UInt64 = 0x4553_5952_4149_5641
    /// "BLOK".
    static let blockMagic: UInt32 = 0x4B4F_4C42
    /// "FOOT".
    static let footerMagic: UInt32 = 0x544F_4F46
    static let version: UInt32 = 1

    static let headerByteCount = 128
    static let blockHeaderByteCount = 32
    static let footerByteCount = 96
    /// The size of a row's header: 1 byte for the section, 2 for the key length and 4 for the value length.
    static let rowHeaderByteCount = 1 + 2 + 4

    /// The maximum uncompressed size of a block, which bounds a reader's memory.
    static let blockByteCountMax = 4 * 1_048_576
    static let keyByteCountMax = 65_535
    /// The maximum size of a value, chosen so that a row fits in one block.
    static let valueByteCountMax = blockByteCountMax - rowHeaderByteCount - keyByteCountMax

    /// How the bytes of a block are stored.
    enum Encoding {
        static let plain: UInt32 = 0
        static let lz4: UInt32 = 1
    }
}

/// The kind of a row. A file's rows are sorted by section, and by key within a section.
///
/// This module uses section numbers only for ordering. It accepts 1 to 4, and counts their rows in the footer.
package struct SnapshotSection: RawRepresentable, Hashable, Comparable, Sendable {
    package let rawValue: UInt8

    @inlinable
    package init(rawValue: UInt8) { self.rawValue = rawValue }

    @inlinable
    package static func < (left: SnapshotSection, right: SnapshotSection) -> Bool { left.rawValue < right.rawValue }

    /// How many sections a file can have.
    package static let countMax = 4

    /// The index of the section's row count in the footer; nil if this version does not know the section.
    var index: Int? { (1...UInt8(Self.countMax)).contains(rawValue) ? Int(rawValue) - 1 : nil }
}
