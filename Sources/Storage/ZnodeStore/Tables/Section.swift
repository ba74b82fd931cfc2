internal import CoreTypes
internal import ZnodeTree

/// The kinds of rows, in the store's order. A table has one LMDB database for each kind that it holds.
enum Section: Int, CaseIterable, Comparable {
    /// One `ZnodeRow` for each znode.
    case nodes
    /// Data that is too large for a row, keyed by `ChunkKey`.
    case chunks
    /// Sessions, indexes and the tree's metadata, encoded by `SystemKey` and `SystemRow`.
    case system

    var name: String { ["nodes", "chunks", "system"][rawValue] }

    static func < (left: Section, right: Section) -> Bool { left.rawValue < right.rawValue }

    /// Whether a value of this size records a deletion. Tables use an empty value, and store format 2 used nine bytes,
    /// which is less than any znode needs.
    func isTombstone(byteCount: Int) -> Bool { byteCount == 0 || self == .nodes && byteCount == 9 }

    /// Whether a system row belongs to the tree. The others, whose keys start in upper case, describe a `LegacyFile`.
    static func isReplicated(systemKey key: RawSpan) -> Bool {
        key.byteCount > 0 && (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(key.byte(at: 0))
    }
}

/// A place in the order of all rows.
struct RowPosition: Equatable {
    var section = Section.nodes
    var key: [UInt8] = []

    func isAfter(_ otherSection: Section, _ otherKey: RawSpan) -> Bool {
        if section != otherSection { return section > otherSection }
        return unsafe otherKey.precedes(key.span.bytes)
    }
}
