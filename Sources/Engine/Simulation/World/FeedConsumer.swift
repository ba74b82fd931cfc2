import CoreTypes
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// Follows the change feed at changing replicas, lagging behind their crashes, and keeps a copy of the tree.
///
/// Each transaction must have a new, higher zxid, and each change must be its znode's next one. The copy must equal the
/// tree of a replica at the same zxid. A replica must serve every position since its last snapshot installation,
/// unless its disk or its store has failed.
struct FeedConsumer {
    private struct Entry: Equatable {
        var data: [UInt8]?
        var stat: Stat

        /// Drops the fields that change with the children.
        init(_ data: [UInt8]?, _ stat: Stat) {
            (self.data, self.stat) = (data, stat)
            (self.stat.cversion, self.stat.numChildren, self.stat.pzxid) = (0, 0, 0)
        }
    }

    private var generator: SplitMix64
    private var cursor: FeedCursor?
    private var lastZxid: Int64 = 0
    private var copy: [[UInt8]: Entry] = [:]

    /// Returns nil for the runs without a feed.
    init?(_ options: WorldOptions) {
        guard options.mutant.map({ [.feedResumesLate, .feedSplits].contains($0) }) ?? (options.seed % 3 == 0) else {
            return nil
        }
        generator = SplitMix64(seed: ~options.seed)
    }

    /// Small sizes, so that transactions span pages and files.
    var journalOptions: JournalOptions {
        var options = JournalOptions()
        (options.retentionMilliseconds, options.blockByteCount, options.pageByteCount) = (1 << 50, 1_024, 200)
        return options
    }

    /// Sometimes reads a few pages from a replica, or all of them.
    mutating func visit(_ replica: SimulatedReplica, in world: World) {
        guard generator.oneIn(16), let engine = replica.engine, engine.stopReason == nil, !engine.isInstalling else {
            return
        }
        if world.options.mutant == .feedResumesLate { cursor = cursor.map { FeedCursor(after: $0.position.zxid + 1) } }
        for _ in 0..<(generator.oneIn(3) ? Int.max : generator.index(4)) {
            guard let position = cursor?.position else { return load(engine) }
            let request = ChangePageRequest(path: Array("/".utf8), after: position)
            guard var page = try? engine.journal?.page(request, identities: nil) else { return }
            guard page.status == .ok else {
                if !mayHaveGap(engine, world.counters) {
                    world.fail(.safety, "feed: \(replica) lost the changes after \(position)")
                }
                return load(engine)
            }
            if world.options.mutant == .feedSplits, page.position.offset > 0 {
                page.position = FeedPosition(zxid: page.position.zxid + 1)
            }
            guard let transactions = try? cursor?.advance(over: page), transactions.allSatisfy({ apply($0) }) else {
                return world.fail(.safety, "feed: \(replica) skipped, repeated or split a change after \(position)")
            }
            world.counters.feedTransactions += transactions.count
            guard page.position.zxid >= page.newestZxid else { continue }
            if page.position.zxid == engine.appliedWireZxid, let tree = Self.tree(of: engine), tree != copy {
                world.fail(.safety, "feed: the copy differs from the tree of \(replica) at \(page.position)")
            }
            return
        }
    }

    private func mayHaveGap(_ engine: ReplicaEngine, _ counters: WorldCounters) -> Bool {
        engine.counters.installations > 0
            || [
                counters.installations, counters.installationsCut, counters.fullDisks, counters.diskFailures,
                counters.storesLost, counters.storesFailed,
            ].contains { $0 > 0 }
    }

    private mutating func load(_ engine: ReplicaEngine) {
        guard engine.appliedZxid > .zero, let tree = Self.tree(of: engine) else { return }
        (copy, lastZxid, cursor) = (tree, engine.appliedWireZxid, FeedCursor(after: engine.appliedWireZxid))
    }

    /// Returns false if the transaction does not continue the copy.
    private mutating func apply(_ changes: ArraySlice<ChangeRecord>) -> Bool {
        guard let zxid = changes.first?.zxid, exchange(&lastZxid, with: zxid) < zxid else { return false }
        for change in changes {
            let path = Array(change.path.utf8)
            let old = copy[path]
            guard (old == nil) == (change.kind == .created) else { return false }
            if let old, let new = change.stat, new.version + new.aversion != old.stat.version + old.stat.aversion + 1 {
                return false
            }
            copy[path] = change.stat.map { Entry(change.kind == .accessChanged ? old?.data : change.data, $0) }
        }
        return true
    }

    /// Every znode below the root, except `/zookeeper`; nil if the store cannot be read.
    private static func tree(of engine: ReplicaEngine) -> [[UInt8]: Entry]? {
        let identities = Identities.owner
        return try? engine.read { tree in
            var (entries, parents) = ([[UInt8]: Entry](), [Array("/".utf8)])
            while let parent = parents.popLast() {
                var children: [[UInt8]] = []
                let prefix = parent.count == 1 ? parent : parent + [UInt8(ascii: "/")]
                _ = unsafe try tree.forEachChild(of: parent.span.bytes, identities: identities.span.bytes, after: []) {
                    child in
                    children.append(prefix + [UInt8](copying: child.name))
                    return true
                }
                for path in children where path != Array("/zookeeper".utf8) {
                    let (data, stat) = unsafe try tree.node(path.span.bytes, identities: identities.span.bytes)
                    entries[path] = Entry(data, stat)
                    if stat.numChildren > 0 { parents.append(path) }
                }
            }
            return entries
        }
    }
}
