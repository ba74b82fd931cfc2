import CoreTypes
import ReplicaEngine
import ZnodeTree

/// Keeps a view of a replica's tree open for a while, as a large read does. Whatever the engine applies, checkpoints or
/// merges meanwhile, the view must show the tree as it was.
final class ScanWatch {
    private var scan: (view: SubtreeView, expected: [UInt8])?
    private var visitCount: UInt64 = 0

    private static let visitsPerScan: UInt64 = 8

    /// Called at each maintenance event. Does nothing unless the run has small steps.
    func visit(_ replica: SimulatedReplica, _ engine: ReplicaEngine, in world: World) {
        guard world.options.hasSmallSteps, world.options.mutant == nil else { return }
        visitCount += 1
        guard visitCount.isMultiple(of: Self.visitsPerScan) else { return }
        if let (view, expected) = scan.take() {
            world.counters.scans += 1
            if view.read({ Self.contents(of: &$0) }) != expected {
                world.fail(.safety, "large read: a view of \(replica) changed while it was open")
            }
        }
        guard !engine.isInstalling else { return }
        scan = engine.read { tree in
            try? (SubtreeView(of: &tree, directory: RawSpan(), for: RawSpan()), Self.contents(of: &tree))
        }
    }

    /// The path, data and Stat of every world-readable znode outside `/zookeeper`, whose quotas may be in the middle of a count.
    private static func contents(of tree: inout ZnodeTree) -> [UInt8] {
        let (bytes, identities) = (ByteBuilder(), RawSpan())
        var waiting = [Array("/".utf8)]
        while let path = waiting.popLast() {
            unsafe bytes.append(path.span.bytes)
            _ = unsafe try? tree.getData(path.span.bytes, identities: identities, into: bytes)
            let prefix = path.count == 1 ? path : path + [UInt8(ascii: "/")]
            _ = unsafe try? tree.forEachChild(of: path.span.bytes, identities: identities, after: []) { child in
                let childPath = prefix + [UInt8](copying: child.name)
                if childPath != Array("/zookeeper".utf8) { waiting.append(childPath) }
                return true
            }
        }
        return [UInt8](copying: bytes.bytes)
    }
}
