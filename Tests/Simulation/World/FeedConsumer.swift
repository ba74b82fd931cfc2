import CoreTypes
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// Follows the change feed at changing replicas, lagging behind their crashes, and keeps a copy of the tree.
///
/// Each transaction must have a new, higher zxid, and each change must be its znode's next one. The copy must equal the
/// tree of a replica at the same zxid. A replica must serve every position since its last snapshot installation,
/// unless its disk or its store has failed.
final class FeedConsumer {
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
    /// The connection through which half of the runs read the feed. The others call the journal, as an embedded store does.
    private var link: ProgramLink?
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
    func visit(_ replica: SimulatedReplica, in world: World) {
        guard generator.oneIn(16), let engine = replica.engine, engine.stopReason == nil, !engine.isInstalling else {
            return
        }
        if link?.isOver == true { link.take()?.close() }
        guard link?.isIdle != false else { return }
        if world.options.mutant == .feedResumesLate { cursor = cursor.map { FeedCursor(after: $0.position.zxid + 1) } }
        let pageCount = generator.oneIn(3) ? Int.max : generator.index(4)
        guard cursor != nil else { return load(engine) }
        // A session would end the quiet of a run.
        guard world.options.seed % 2 == 1 || world.sessionPlan.isQuiet || world.phase != .safety else {
            link = link ?? ProgramLink(to: replica, isSuper: true)
            return ask(pageCount: pageCount, in: world)
        }
        link.take()?.close()
        for _ in 0..<pageCount {
            guard let request, let page = try? engine.journal?.page(request, identities: nil),
                take(page, from: replica, in: world)
            else { return }
        }
    }

    private var request: ChangePageRequest? {
        cursor.map { ChangePageRequest(path: Array("/".utf8), after: $0.position) }
    }

    private func ask(pageCount: Int, in world: World) {
        guard pageCount > 0, let link, let request else { return }
        link.call(.changePage, request.encode) { [unowned self, unowned world, unowned link] header, body in
            var reader = JuteReader(body)
            guard header.error == .ok, let page = try? ChangePage(from: &reader) else { return }
            world.counters.wireFeedPages += 1
            if take(page, from: link.socket.replica, in: world) { ask(pageCount: pageCount - 1, in: world) }
        }
    }

    /// Returns whether more pages follow.
    private func take(_ received: ChangePage, from replica: SimulatedReplica, in world: World) -> Bool {
        guard let position = cursor?.position, let engine = replica.engine else { return false }
        var page = received
        guard page.status == .ok else {
            if !mayHaveGap(engine, world.counters) {
                world.fail(.safety, "feed: \(replica) lost the changes after \(position)")
            }
            cursor = nil
            return false
        }
        if world.options.mutant == .feedSplits, page.position.offset > 0 {
            page.position = FeedPosition(zxid: page.position.zxid + 1)
        }
        guard let transactions = try? cursor?.advance(over: page), transactions.allSatisfy({ apply($0) }) else {
            world.fail(.safety, "feed: \(replica) skipped, repeated or split a change after \(position)")
            return false
        }
        world.counters.feedTransactions += transactions.count
        guard page.position.zxid >= page.newestZxid else { return true }
        if page.position.zxid == engine.appliedWireZxid, let tree = Self.tree(of: engine), tree != copy {
            world.fail(.safety, "feed: the copy differs from the tree of \(replica) at \(page.position)")
        }
        return false
    }

    private func mayHaveGap(_ engine: ReplicaEngine, _ counters: WorldCounters) -> Bool {
        engine.counters.installations > 0
            || [
                counters.installations, counters.installationsCut, counters.fullDisks, counters.diskFailures,
                counters.storesLost, counters.storesFailed,
            ].contains { $0 > 0 }
    }

    private func load(_ engine: ReplicaEngine) {
        guard engine.appliedZxid > .zero, let tree = Self.tree(of: engine) else { return }
        (copy, lastZxid, cursor) = (tree, engine.appliedWireZxid, FeedCursor(after: engine.appliedWireZxid))
    }

    /// Returns false if the transaction does not continue the copy.
    private func apply(_ changes: ArraySlice<ChangeRecord>) -> Bool {
        guard let zxid = changes.first?.zxid, exchange(&lastZxid, with: zxid) < zxid else { return false }
        for change in changes where !change.path.hasPrefix("/zookeeper/priority") {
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
