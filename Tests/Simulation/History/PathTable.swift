import CoreTypes

/// Assigns each znode path a number (`PathID`), in order of first use. A parent is numbered before its children.
package struct PathTable: Sendable {
    private struct Entry: Sendable {
        var text: String
        /// `none` for the root.
        var parent: PathID
        var hash: UInt64
    }

    private var entries: [Entry] = []
    private var numbers = HashTable<String, PathID>()

    package init() { add("/", parent: .none) }

    package var count: Int { entries.count }

    package func text(of path: PathID) -> String { path == .none ? "(none)" : entries[path.index].text }

    /// The parent path; `none` for the root.
    package func parent(of path: PathID) -> PathID { entries[path.index].parent }

    /// The path's contribution to the digest of a child list; see `ActionResult.childrenDigest`.
    package func digest(of path: PathID) -> UInt64 { entries[path.index].hash }

    /// Returns the path's number, assigning one if necessary.
    package mutating func number(of text: String) -> PathID {
        if let known = find(text) { return known }
        invariant(text.hasPrefix("/"), "\(text) is not an absolute path")
        let slash = text.lastIndex(of: "/") ?? text.startIndex
        let parent = slash == text.startIndex ? "/" : String(text[..<slash])
        let above = number(of: parent)
        return add(text, parent: above)
    }

    /// The number of a path; nil if it has none.
    package func find(_ text: String) -> PathID? {
        numbers.value(hash: PathTable.hash(text), matches: { $0 == text })
    }

    @discardableResult
    private mutating func add(_ text: String, parent: PathID) -> PathID {
        let path = PathID(rawValue: UInt32(entries.count))
        let hash = PathTable.hash(text)
        entries.append(Entry(text: text, parent: parent, hash: hash))
        numbers.insert(hash: hash, key: text, value: path)
        return path
    }

    /// FNV-1a followed by bit mixing. Unlike `Hasher`, it gives the same result in every process.
    package static func hash(_ text: String) -> UInt64 {
        var hash: UInt64 = 0xCBF2_9CE4_8422_2325
        for byte in text.utf8 { hash = (hash ^ UInt64(byte)) &* 0x100_0000_01B3 }
        return mixedBits(hash)
    }
}

/// A path's number in one history's `PathTable`. Numbers from different histories are not comparable.
package struct PathID: OrderedValue {
    package var rawValue: UInt32

    package init(rawValue: UInt32) { self.rawValue = rawValue }

    /// "/", which is in every table.
    package static var root: PathID { PathID(rawValue: 0) }
    /// No path.
    package static var none: PathID { PathID(rawValue: .max) }

    /// The index into arrays that have one element per path.
    var index: Int { Int(rawValue) }
}
