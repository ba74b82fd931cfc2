/// The set of znodes that a workload uses, and the format of their paths.
///
/// Two numbers identify a znode: `/bench/d00012/k00012345` is key 12,345 in directory 12. Each directory holds a
/// thousand keys. Both numbers have a fixed width, so a request template can be retargeted by overwriting digits.
/// `depth` is the number of path components.
package struct KeySpace: Sendable, Equatable {
    package static let directoryKeyCount = 1000
    package static let keyCountMax = 100_000_000
    package static let depthMax = 32
    static let directoryCountMax = 100_000
    static let usualNameByteCount = 9

    /// The existing znode that contains the keys, or empty for the root. It does not count towards `depth`.
    var parent = ""
    /// The first component, without its slash.
    package var root: String
    /// How many keys there are, numbered from 0.
    package var keyCount: Int
    /// How many components a path has: 1 is `/bench-k00000000`, 2 is `/bench/k00000000`.
    package var depth: Int
    /// If true, the server appends a ten-digit sequence number to each name.
    var isSequential = false
    /// The length of a key's name, which leading zeros fill.
    var nameByteCount = usualNameByteCount
    /// The number of keys per directory. Request templates and `PathComposer` support only the default.
    var childCount = directoryKeyCount

    package init(root: String = "bench", keyCount: Int, depth: Int = 3) throws {
        guard keyCount >= 1, keyCount <= Self.keyCountMax else {
            throw BenchmarkError("the number of keys must be between 1 and \(Self.keyCountMax), not \(keyCount)")
        }
        guard depth >= 1, depth <= Self.depthMax else {
            throw BenchmarkError("the path depth must be between 1 and \(Self.depthMax), not \(depth)")
        }
        self.root = root
        self.keyCount = keyCount
        self.depth = depth
    }

    /// True if the keys are grouped in numbered directories.
    package var hasDirectories: Bool { depth >= 3 }

    /// The number of directories that hold the keys.
    package var directoryCount: Int {
        hasDirectories ? (keyCount + childCount - 1) / childCount : 0
    }

    /// The ancestors of the directories, top first. They must be created before any other znode.
    package var ancestors: [String] {
        guard depth >= 2 else { return [] }
        var paths = ["\(parent)/\(root)"]
        for level in 0..<max(0, depth - 3) { paths.append("\(paths[level])/x") }
        return paths
    }

    /// The path of a directory.
    package func directoryPath(_ directory: Int) -> String {
        let digits = String(directory)
        return (ancestors.last ?? "") + "/d" + String(repeating: "0", count: max(0, 5 - digits.count)) + digits
    }

    /// Returns the path of a key. `directory` overrides the key's default directory.
    package func path(_ key: Int, directory: Int? = nil) -> String {
        let digits = String(key)
        let zeros = String(repeating: "0", count: max(0, nameByteCount - 1 - digits.count))
        let name = (isSequential ? "k00" : "k") + zeros + digits
        if depth == 1 { return "\(parent)/\(root)-\(name)" }
        if depth == 2 { return "\(parent)/\(root)/\(name)" }
        return "\(directoryPath(directory ?? key / childCount))/\(name)"
    }
}
