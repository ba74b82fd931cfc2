internal import Synchronization
internal import ZooKeeperWire

/// The part of the tree on which the result of a read depends.
final class ReadRegion: Sendable {
    /// How much of a znode was read. Each includes the one before, and a Stat changes with the children.
    enum Extent: Comparable { case existence, data, stat }

    private struct Reads {
        var extent = Extent.existence
        /// How much was read of the children in each range.
        var ranges: [ChildRange: Extent] = [:]

        func lists(_ child: String, with extent: Extent) -> Bool {
            ranges.contains { $0.value >= extent && $0.key.contains(key: Array(child.lastName.utf8)) }
        }
    }

    /// More ranges of one znode count as all its children.
    private static let rangeCountMax = 64

    private let reads = Mutex<[[UInt8]: Reads]>([:])

    func add(_ extent: Extent, of path: String) { change(path) { $0.extent = max($0.extent, extent) } }

    /// The range's limit is ignored.
    ///
    /// - Parameter withStats: false if the caller discards the Stats that come with the children's data.
    func add(_ range: ChildRange, of path: String, withStats: Bool = true) {
        let extent: Extent = range.detail == .names ? .existence : withStats ? .stat : .data
        change(path) { reads in
            reads.ranges[range] = max(reads.ranges[range] ?? extent, extent)
            if reads.ranges.count > Self.rangeCountMax { reads.ranges = [ChildRange(): .stat] }
        }
    }

    private func change(_ path: String, _ body: (inout Reads) -> Void) {
        guard (try? path.checkPath()) != nil else { return }
        reads.withLock { body(&$0[Array(path.utf8), default: Reads()]) }
    }

    func isAffected(by event: ZnodeEvent) -> Bool {
        reads.withLock { reads in
            func isRead(_ extent: Extent, of path: String) -> Bool {
                if let own = reads[Array(path.utf8)], own.extent >= extent { return true }
                return path.parentPath.flatMap { reads[Array($0.utf8)] }?.lists(path, with: extent) == true
            }
            if event.kind == .dataChanged { return isRead(.data, of: event.path) }
            return isRead(.existence, of: event.path) || event.path.parentPath.map { isRead(.stat, of: $0) } == true
        }
    }

    /// The deepest path whose subtree holds the region and `other`, or nil if both are empty.
    func root(including other: String?) -> String? {
        let paths = reads.withLock { Array($0.keys) } + (other.map { [Array($0.utf8)] } ?? [])
        let slash = UInt8(ascii: "/")
        guard var common = paths.first?.split(separator: slash) else { return nil }
        for path in paths { common = zip(common, path.split(separator: slash)).prefix { $0 == $1 }.map(\.0) }
        return String(utf8: [slash] + common.joined(separator: [slash]))
    }
}
