internal import Synchronization

/// The part of the tree on which the result of a read depends.
final class ReadRegion: Sendable {
    /// For each path that was read, the number of levels below it in which a change can matter. A znode's Stat changes
    /// with its children, so the depth is at least 1.
    private let depths = Mutex<[[UInt8]: Int]>([:])

    func add(_ path: String, depth: Int) {
        guard (try? path.checkPath()) != nil else { return }
        let key = Array(path.utf8)
        depths.withLock { $0[key] = max($0[key] ?? 0, depth) }
    }

    func isAffected(by event: ZnodeEvent) -> Bool {
        // A change of data does not reach the parent's Stat.
        let extraDepth = event.kind == .dataChanged ? 1 : 0
        return depths.withLock { depths in
            zip(0...2, sequence(first: event.path) { $0.parentPath }).contains { distance, path in
                depths[Array(path.utf8)] ?? -1 >= distance + extraDepth
            }
        }
    }

    /// The deepest path whose subtree holds the region and `other`, or nil if both are empty.
    func root(including other: String?) -> String? {
        let paths = depths.withLock { Array($0.keys) } + (other.map { [Array($0.utf8)] } ?? [])
        let slash = UInt8(ascii: "/")
        guard var common = paths.first?.split(separator: slash) else { return nil }
        for path in paths { common = zip(common, path.split(separator: slash)).prefix { $0 == $1 }.map(\.0) }
        return String(utf8: [slash] + common.joined(separator: [slash]))
    }
}
