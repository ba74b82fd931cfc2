internal import CoreTypes
package import ReplicaDirectory
internal import ZnodeTree
internal import ZooKeeperWire

/// Finds the differences between two trees, in `ZnodeWalk` order.
package enum TreeDifference {
    package enum Change {
        case added(ZnodeWalk.Place)
        case removed(ZnodeWalk.Place)
        /// The strings name the parts that differ: `data`, `access`, `kind` or `stat`.
        case changed(old: ZnodeWalk.Place, new: ZnodeWalk.Place, [String])
    }

    /// - Parameters:
    ///   - path: the root of the subtree to compare.
    ///   - ignoresStat: whether to ignore zxids, times and versions.
    ///   - body: receives each difference, and returns false to stop.
    package static func run(
        from old: StoppedTree, to new: StoppedTree, at path: [UInt8], ignoresStat: Bool = false,
        _ body: (Change) -> Bool
    ) throws(EngineError) {
        var oldWalk = try old.znode(at: path) == nil ? nil : try ZnodeWalk(old, from: path)
        var newWalk = try new.znode(at: path) == nil ? nil : try ZnodeWalk(new, from: path)
        var (oldPlace, newPlace) = (try oldWalk?.next(), try newWalk?.next())
        while oldPlace != nil || newPlace != nil {
            guard let left = oldPlace else {
                if let right = newPlace, !body(.added(right)) { return }
                newPlace = try newWalk?.next()
                continue
            }
            guard let right = newPlace, !precedes(left.path, right.path) else {
                guard body(.removed(left)) else { return }
                oldPlace = try oldWalk?.next()
                continue
            }
            guard left.path == right.path else {
                guard body(.added(right)) else { return }
                newPlace = try newWalk?.next()
                continue
            }
            let parts = try compare(left, old, right, new, ignoresStat: ignoresStat)
            if !parts.isEmpty, !body(.changed(old: left, new: right, parts)) { return }
            (oldPlace, newPlace) = (try oldWalk?.next(), try newWalk?.next())
        }
    }

    private static func compare(
        _ left: ZnodeWalk.Place, _ old: StoppedTree, _ right: ZnodeWalk.Place, _ new: StoppedTree, ignoresStat: Bool
    ) throws(EngineError) -> [String] {
        var parts: [String] = []
        let (before, after) = (try old.contents(of: left.path), try new.contents(of: right.path))
        if before.data != after.data { parts.append("data") }
        if try old.acl(of: left.path) != new.acl(of: right.path) { parts.append("access") }
        if left.node.owner != right.node.owner { parts.append("kind") }
        if !ignoresStat, before.stat != after.stat { parts.append("stat") }
        return parts
    }

    /// Whether a walk visits `left` before `right`.
    static func precedes(_ left: [UInt8], _ right: [UInt8]) -> Bool {
        guard let place = zip(left, right).enumerated().first(where: { $1.0 != $1.1 })?.offset else {
            return left.count < right.count
        }
        let slash = UInt8(ascii: "/")
        let start = (left[..<place].lastIndex(of: slash) ?? -1) + 1
        let names = (left[start...].prefix { $0 != slash }, right[start...].prefix { $0 != slash })
        // A walk visits siblings in the order of their store keys. The key of a long name contains a hash, so that
        // order can differ from the order of the names.
        return key(names.0).lexicographicallyPrecedes(key(names.1))
    }

    private static func key(_ name: ArraySlice<UInt8>) -> [UInt8] {
        let (bytes, key) = (Array(name), ByteBuilder(capacity: ZnodeKey.byteCountMax))
        guard ZnodeKey.isHashed(nameByteCount: bytes.count) else { return bytes }
        unsafe ZnodeKey.appendKeyName(of: bytes.span.bytes, to: key)
        return [UInt8](copying: key.bytes)
    }
}
