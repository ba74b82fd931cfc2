package import CoreTypes
package import ZooKeeperWire

/// The watches registered on this replica. The table is separate from the tree and is not replicated: a client sets its
/// watches again when it reconnects to another replica.
///
/// Events trigger watches by ZooKeeper's rules (`WatchManager`, `DataTree`):
/// - Creating a znode or setting its data triggers its data watches.
/// - Deleting a znode triggers its data and child watches, and notifies each watcher once.
/// - A change of the children triggers child watches.
/// - A persistent watch receives the events of both data and child watches.
/// - A recursive watch receives all events except child changes, for its path and all descendants.
///
/// Data and child watches are removed when they fire.
///
/// - Complexity: registering is O(1), and firing is O(watches that fire). If recursive watches exist, firing also
///   checks each ancestor. With no watches, firing costs one comparison. A closed attachment's watches are cleaned up
///   incrementally.
package struct WatchTable: Sendable {
    /// A hash table from a watched path to its index in `sets`. The table holds only the index and compares against the
    /// path in the `WatchSet`, so that each of possibly millions of paths is stored once. It has one shard
    /// for each top byte of the hash, so that growth never rehashes all paths at once.
    private var paths = [HashTable<UInt32, Void>](repeating: HashTable(), count: 256)
    package private(set) var sets = WatchSets()
    private var freeSets: [Int] = []
    /// For each watcher, its number of watches and the indexes in `sets` of the paths that it may be watching.
    private var watchers = HashTable<AttachmentID, WatcherEntry>()

    /// The total number of watches. A watcher counts once per path and kind.
    package private(set) var count = 0
    /// The approximate memory of `sets`, without their watchers.
    private var pathByteCount = 0
    /// The number of recursive watches, including those of closed attachments that are not cleaned up yet.
    private var recursiveCount = 0
    /// Closed attachments that await cleanup, each with the indexes in `sets` of the paths where it may still be
    /// listed. Their watches no longer fire.
    private var remains: [(watcher: AttachmentID, sets: WatchedSets)] = []

    /// The paths of the watches that were set since `recordNewPaths`.
    private var newPaths: [[UInt8]]?

    private struct WatcherEntry: Sendable {
        var sets = WatchedSets()
        var count = 0
    }

    /// The approximate memory of a watched path apart from its bytes, and of a watch.
    private static let overhead = (path: 144, watch: 16)

    package init() {}

    package var isEmpty: Bool { count == 0 }

    /// The number of watched paths, including those of closed attachments that are not cleaned up yet.
    package var pathCount: Int { sets.count - freeSets.count }

    /// The number of attachments that have watches.
    package var watcherCount: Int { watchers.count }

    /// The number of watches of one attachment.
    package func count(of watcher: AttachmentID) -> Int {
        watchers.value(hash: hash(watcher), matches: { $0 == watcher })?.count ?? 0
    }

    /// The approximate memory of the table. It includes the paths of closed attachments that are not cleaned up yet.
    package var byteCount: Int { pathByteCount + count * Self.overhead.watch }

    /// The memory of a watch that shares its path with no other.
    package static func byteCount(pathByteCount: Int) -> Int { pathByteCount + overhead.path + overhead.watch }

    /// Calls `body` with the memory of each watch. The watchers of a path share its cost.
    ///
    /// - Complexity: O(watches).
    package func forEachShare(_ body: (AttachmentID, _ byteCount: Int) -> Void) {
        for index in 0..<sets.count {
            let watchers = WatchKind.allCases.flatMap { sets[index][$0] }
            let share = (sets[index].path.count + Self.overhead.path) / max(watchers.count, 1) + Self.overhead.watch
            for watcher in watchers { body(watcher, share) }
        }
    }

    /// Sets a watch. Does nothing if the watch is already set.
    package mutating func add(_ watcher: AttachmentID, _ kind: WatchKind, path: RawSpan) {
        let set = setIndex(of: path) ?? makeSet(path)
        guard sets[set].insert(watcher, kind) else { return }
        count += 1
        if kind == .persistentRecursive { recursiveCount += 1 }
        note(watcher, in: set)
        newPaths?.append([UInt8](copying: path))
    }

    /// Whether a watch of this kind is set.
    package func contains(_ watcher: AttachmentID, _ type: WatcherType, path: RawSpan) -> Bool {
        guard let set = setIndex(of: path) else { return false }
        return WatchTable.kinds(of: type).contains { sets[set].contains(watcher, $0) }
    }

    /// Removes a watcher's watches of the given type on a path. Returns false if there were none.
    package mutating func remove(_ watcher: AttachmentID, _ type: WatcherType, path: RawSpan) -> Bool {
        // The watches of a closed attachment no longer count, but may still be listed.
        guard count(of: watcher) > 0, let set = setIndex(of: path) else { return false }
        var isRemoved = false
        for kind in WatchTable.kinds(of: type) where sets[set].remove(watcher, kind) {
            forget(watcher, kind)
            isRemoved = true
        }
        dropIfEmpty(set)
        return isRemoved
    }

    /// Removes all watches of an attachment whose connection has closed. Attachment IDs are never reused. There may be
    /// a million watches, so freeing their memory is deferred to `clear`.
    package mutating func removeAll(of watcher: AttachmentID) {
        guard let entry = watchers.remove(hash: hash(watcher), matches: { $0 == watcher }) else { return }
        count -= entry.count
        remains.append((watcher, entry.sets))
    }

    /// Cleans up the watches of closed attachments, on at most `pathCount` paths.
    package mutating func clear(pathCount: Int) {
        var leftCount = pathCount
        while leftCount > 0, let last = remains.indices.last {
            guard let set = remains[last].sets.popLast() else {
                remains.removeLast()
                continue
            }
            leftCount -= 1
            for kind in WatchKind.allCases where sets[set].remove(remains[last].watcher, kind) {
                if kind == .persistentRecursive { recursiveCount -= 1 }
            }
            dropIfEmpty(set)
        }
    }

    /// Finds the watchers to notify of an event, and removes the one-shot watches that fire.
    ///
    /// - Parameter fired: receives the watchers, replacing its previous contents.
    package mutating func fire(_ type: WatchEventType, path: RawSpan, into fired: inout FiredWatches) {
        fired.removeAll()
        guard count > 0 else { return }
        if let set = setIndex(of: path) {
            switch type {
            case .nodeCreated, .nodeDataChanged:
                take(.data, of: set, into: &fired)
            case .nodeDeleted:
                take(.data, of: set, into: &fired)
                take(.child, of: set, into: &fired)
            case .nodeChildrenChanged:
                take(.child, of: set, into: &fired)
            case .none, .dataWatchRemoved, .childWatchRemoved, .persistentWatchRemoved:
                return
            }
            fired.add(present(sets[set].persistent))
            dropIfEmpty(set)
        }
        if recursiveCount > 0 && type != .nodeChildrenChanged { addRecursive(above: path, into: &fired) }
        fired.settle()
    }

    // MARK: Large deletions

    /// The deletions among the children of a znode that trigger a watch on that znode or an ancestor.
    enum ChildInterest { case none, first, every }

    func interest(inChildrenOf path: RawSpan) -> ChildInterest {
        guard count > 0 else { return .none }
        var recursive = FiredWatches()
        if recursiveCount > 0 { addRecursive(above: path, into: &recursive) }
        guard recursive.isEmpty else { return .every }
        guard let set = setIndex(of: path) else { return .none }
        return !sets[set].persistent.isEmpty ? .every : sets[set].child.isEmpty ? .none : .first
    }

    func isWatched(_ path: RawSpan) -> Bool { count > 0 && setIndex(of: path) != nil }

    mutating func recordNewPaths() { newPaths = [] }

    mutating func takeNewPaths() -> [[UInt8]] { newPaths.take() ?? [] }

    // MARK: Internals

    private static func kinds(of type: WatcherType) -> [WatchKind] {
        switch type {
        case .children: [.child]
        case .data: [.data]
        case .persistent: [.persistent]
        case .persistentRecursive: [.persistentRecursive]
        case .any: WatchKind.allCases
        }
    }

    private func hash(_ watcher: AttachmentID) -> UInt64 { mixedBits(watcher.rawValue) }

    private func setIndex(of path: RawSpan) -> Int? {
        let (sets, hash) = (sets, hash64(path))
        return paths[Int(hash >> 56)].key(hash: hash) { set in
            let known = sets[Int(set)].path
            return unsafe known.span.bytes.equals(path)
        }.map { Int($0) }
    }

    private mutating func makeSet(_ path: RawSpan) -> Int {
        let bytes = [UInt8](copying: path)
        pathByteCount += bytes.count + Self.overhead.path
        let index: Int
        if let free = freeSets.popLast() {
            index = free
            sets[index] = WatchSet(path: bytes)
        } else {
            index = sets.count
            sets.append(WatchSet(path: bytes))
        }
        let hash = hash64(path)
        paths[Int(hash >> 56)].insert(hash: hash, key: UInt32(index), value: ())
        return index
    }

    private mutating func dropIfEmpty(_ set: Int) {
        guard sets[set].isEmpty, !sets[set].path.isEmpty else { return }
        let path = sets[set].path
        pathByteCount -= path.count + Self.overhead.path
        let hash = unsafe hash64(path.span.bytes)
        paths[Int(hash >> 56)].remove(hash: hash, matches: { $0 == UInt32(set) })
        sets[set] = WatchSet(path: [])
        freeSets.append(set)
    }

    /// Filters out closed attachments.
    private func present(_ list: [AttachmentID]) -> [AttachmentID] {
        guard !remains.isEmpty else { return list }
        return list.filter { watcher in watchers.value(hash: hash(watcher), matches: { $0 == watcher }) != nil }
    }

    private mutating func take(_ kind: WatchKind, of set: Int, into fired: inout FiredWatches) {
        guard !sets[set][kind].isEmpty else { return }
        let list = present(sets[set][kind])
        fired.add(list)
        sets[set][kind] = []
        for watcher in list { forget(watcher, kind) }
    }

    private func addRecursive(above path: RawSpan, into fired: inout FiredWatches) {
        var end = path.byteCount
        while end > 0 {
            if let set = setIndex(of: path.extracting(0..<end)) { fired.add(present(sets[set].recursive)) }
            if end == 1 { return }
            end = WatchTable.parentByteCount(path, end)
        }
    }

    /// The length of the parent path of the first `end` bytes of `path`. It is 1 for "/".
    private static func parentByteCount(_ path: RawSpan, _ end: Int) -> Int {
        var index = end - 1
        while index > 0, path.byte(at: index) != UInt8(ascii: "/") {
            index -= 1
        }
        return max(index, 1)
    }

    private mutating func note(_ watcher: AttachmentID, in set: Int) {
        let sets = sets
        func add(to entry: inout WatcherEntry) {
            entry.count += 1
            entry.sets.add(set) { index in WatchKind.allCases.contains { sets[index].contains(watcher, $0) } }
        }
        guard !watchers.update(hash: hash(watcher), matches: { $0 == watcher }, add) else { return }
        var entry = WatcherEntry()
        add(to: &entry)
        watchers.insert(hash: hash(watcher), key: watcher, value: entry)
    }

    private mutating func forget(_ watcher: AttachmentID, _ kind: WatchKind) {
        count -= 1
        if kind == .persistentRecursive { recursiveCount -= 1 }
        var isLast = false
        watchers.update(hash: hash(watcher), matches: { $0 == watcher }) { entry in
            entry.count -= 1
            isLast = entry.count == 0
        }
        if isLast { watchers.remove(hash: hash(watcher), matches: { $0 == watcher }) }
    }
}

/// The kind of a watch, which determines the events that trigger it.
package enum WatchKind: UInt8, CaseIterable, Sendable {
    /// Set by exists and getData: the znode is created, deleted, or its data is set. Fires once.
    case data
    /// Set by getChildren: a child is created or deleted, or the znode itself is deleted. Fires once.
    case child
    /// Fires on every event of `data` and `child`, and stays registered.
    case persistent
    /// Fires when the znode or a descendant is created, deleted or has its data set, and stays registered.
    case persistentRecursive
}

/// A reusable list of the watchers to notify of an event.
package struct FiredWatches: Sendable {
    /// The watchers, sorted and without duplicates.
    package internal(set) var watchers: [AttachmentID] = []

    package init() {}

    package var isEmpty: Bool { watchers.isEmpty }

    mutating func removeAll() { watchers.removeAll(keepingCapacity: true) }

    mutating func add(_ more: [AttachmentID]) { watchers.append(contentsOf: more) }

    /// Sorts and deduplicates, so that a client with several watches on a path receives each event once.
    mutating func settle() {
        guard watchers.count > 1 else { return }
        watchers.sort()
        var kept = 1
        for index in 1..<watchers.count where watchers[index] != watchers[kept - 1] {
            watchers[kept] = watchers[index]
            kept += 1
        }
        watchers.removeLast(watchers.count - kept)
    }
}

/// The outcome of restoring a one-shot watch after a reconnect (`setWatches`): either the watch is set again, or it
/// fires with the event that the client missed. Source: `DataTree.setWatches`.
package enum WatchRearming: Equatable, Sendable {
    /// The watch is set again.
    case arm
    /// The watched change happened while the client was disconnected.
    case fire(WatchEventType)

    /// Restores a watch that was set on an existing znode.
    ///
    /// - Parameter mzxid: the znode's current mzxid, or nil if it was deleted.
    package static func data(mzxid: Int64?, relativeZxid: Int64) -> WatchRearming {
        guard let mzxid else { return .fire(.nodeDeleted) }
        return mzxid > relativeZxid ? .fire(.nodeDataChanged) : .arm
    }

    /// Restores a watch that an `exists` request set on a znode that did not exist.
    package static func exist(isThere: Bool) -> WatchRearming {
        isThere ? .fire(.nodeCreated) : .arm
    }

    /// Restores a watch that getChildren set.
    ///
    /// - Parameter pzxid: the znode's current pzxid, or nil if it was deleted.
    package static func child(pzxid: Int64?, relativeZxid: Int64) -> WatchRearming {
        guard let pzxid else { return .fire(.nodeDeleted) }
        return pzxid > relativeZxid ? .fire(.nodeChildrenChanged) : .arm
    }
}
