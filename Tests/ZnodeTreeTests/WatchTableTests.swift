import CoreTypes
import Testing
import ZooKeeperWire

@testable import ZnodeTree

@Suite("Watches")
struct WatchTableTests {
    private func add(_ table: inout WatchTable, _ watcher: UInt64, _ kind: WatchKind, _ path: String) {
        let bytes = Array(path.utf8)
        table.add(AttachmentID(rawValue: watcher), kind, path: bytes.span.bytes)
    }

    private func fire(_ table: inout WatchTable, _ type: WatchEventType, _ path: String) -> [UInt64] {
        let bytes = Array(path.utf8)
        var fired = FiredWatches()
        table.fire(type, path: bytes.span.bytes, into: &fired)
        return fired.watchers.map(\.rawValue)
    }

    private func remove(_ table: inout WatchTable, _ watcher: UInt64, _ type: WatcherType, _ path: String) -> Bool {
        let bytes = Array(path.utf8)
        return table.remove(AttachmentID(rawValue: watcher), type, path: bytes.span.bytes)
    }

    @Test("removing a watch of a closed attachment leaves the others counted")
    func removalAfterClose() {
        var table = WatchTable()
        for watcher in [1, 2] as [UInt64] { add(&table, watcher, .child, "/a") }
        table.removeAll(of: AttachmentID(rawValue: 1))
        #expect(!remove(&table, 1, .children, "/a"))
        #expect(fire(&table, .nodeChildrenChanged, "/a") == [2])
    }

    @Test("the watchers of a path share its memory")
    func memory() {
        var table = WatchTable()
        for watcher in [1, 2] as [UInt64] { add(&table, watcher, .data, "/a") }
        add(&table, 3, .data, "/b")
        var byteCounts: [Int] = []
        table.forEachShare { byteCounts.append($1) }
        #expect(byteCounts == [89, 89, 162] && table.byteCount == 340)
        #expect(fire(&table, .nodeDeleted, "/a") == [1, 2] && table.byteCount == 162)
    }

    /// Whether an event at a path triggers a watch on "/a", according to ZooKeeper's rules.
    struct Row: Sendable {
        var kind: WatchKind
        var type: WatchEventType
        var path: String
        var isTriggered: Bool
    }

    static let rows: [Row] = [
        Row(kind: .data, type: .nodeCreated, path: "/a", isTriggered: true),
        Row(kind: .data, type: .nodeDataChanged, path: "/a", isTriggered: true),
        Row(kind: .data, type: .nodeDeleted, path: "/a", isTriggered: true),
        Row(kind: .data, type: .nodeChildrenChanged, path: "/a", isTriggered: false),
        Row(kind: .data, type: .nodeDataChanged, path: "/a/b", isTriggered: false),
        Row(kind: .child, type: .nodeCreated, path: "/a", isTriggered: false),
        Row(kind: .child, type: .nodeDataChanged, path: "/a", isTriggered: false),
        Row(kind: .child, type: .nodeDeleted, path: "/a", isTriggered: true),
        Row(kind: .child, type: .nodeChildrenChanged, path: "/a", isTriggered: true),
        Row(kind: .child, type: .nodeChildrenChanged, path: "/a/b", isTriggered: false),
        Row(kind: .persistent, type: .nodeCreated, path: "/a", isTriggered: true),
        Row(kind: .persistent, type: .nodeDataChanged, path: "/a", isTriggered: true),
        Row(kind: .persistent, type: .nodeDeleted, path: "/a", isTriggered: true),
        Row(kind: .persistent, type: .nodeChildrenChanged, path: "/a", isTriggered: true),
        Row(kind: .persistent, type: .nodeDataChanged, path: "/a/b", isTriggered: false),
        Row(kind: .persistentRecursive, type: .nodeCreated, path: "/a", isTriggered: true),
        Row(kind: .persistentRecursive, type: .nodeDataChanged, path: "/a/b/c", isTriggered: true),
        Row(kind: .persistentRecursive, type: .nodeDeleted, path: "/a/b", isTriggered: true),
        Row(kind: .persistentRecursive, type: .nodeChildrenChanged, path: "/a", isTriggered: false),
        Row(kind: .persistentRecursive, type: .nodeDataChanged, path: "/ab", isTriggered: false),
        Row(kind: .persistentRecursive, type: .nodeDataChanged, path: "/", isTriggered: false),
    ]

    @Test(
        "each kind of watch fires on the same events as in ZooKeeper, and one-shot watches fire once", arguments: rows)
    func rules(row: Row) {
        var table = WatchTable()
        add(&table, 7, row.kind, "/a")
        #expect(fire(&table, row.type, row.path) == (row.isTriggered ? [7] : []))
        let isOneShot = row.kind == .data || row.kind == .child
        #expect(table.count == (isOneShot && row.isTriggered ? 0 : 1))
        #expect(table.isEmpty == (table.count == 0))
        #expect(table.pathCount == table.count)
        #expect(table.watcherCount == table.count)
        #expect(fire(&table, row.type, row.path) == (row.isTriggered && !isOneShot ? [7] : []))
    }

    @Test("a client with several watches on a path is notified once, and watchers are sorted")
    func once() {
        var table = WatchTable()
        for kind in WatchKind.allCases { add(&table, 9, kind, "/a") }
        add(&table, 3, .child, "/a")
        add(&table, 5, .persistentRecursive, "/")
        #expect(table.count == 6)
        #expect(fire(&table, .nodeDeleted, "/a") == [3, 5, 9])
        #expect(table.count == 3)
        #expect(fire(&table, .nodeCreated, "/a") == [5, 9])
    }

    @Test("a watch that is set twice is one watch")
    func twice() {
        var table = WatchTable()
        add(&table, 1, .data, "/a")
        add(&table, 1, .data, "/a")
        #expect(table.count == 1)
        #expect(table.count(of: AttachmentID(rawValue: 1)) == 1)
        #expect(fire(&table, .nodeDataChanged, "/a") == [1])
        #expect(table.isEmpty)
    }

    @Test("watches are removed by type, and removing an absent watch returns false")
    func removal() {
        var table = WatchTable()
        for kind in WatchKind.allCases { add(&table, 1, kind, "/a") }
        #expect(remove(&table, 1, .data, "/a"))
        #expect(!remove(&table, 1, .data, "/a"))
        #expect(!remove(&table, 2, .any, "/a"))
        #expect(!remove(&table, 1, .any, "/b"))
        #expect(table.count == 3)
        #expect(remove(&table, 1, .any, "/a"))
        #expect(table.isEmpty)
        #expect(table.pathCount == 0)
    }

    @Test("a table and a plain list agree over random steps", arguments: [UInt64](1...6))
    func againstList(seed: UInt64) {
        struct Watch: Hashable {
            var watcher: UInt64
            var kind: WatchKind
            var path: String
        }
        var generator = SplitMix64(seed: seed)
        var table = WatchTable()
        var expected: Set<Watch> = []
        let paths = ["/", "/a", "/a/b", "/a/b/c", "/ab", "/c"]
        // Attachment IDs are never reused, so a new watcher replaces a removed one.
        var names = Array(0...5).map(UInt64.init)
        for step in 0..<3_000 {
            let path = paths.randomElement(using: &generator) ?? "/"
            let place = Int.random(in: 1...5, using: &generator)
            let watcher = names[place]
            switch Int.random(in: 0..<10, using: &generator) {
            case 0..<6:
                let kind = WatchKind.allCases.randomElement(using: &generator) ?? .data
                add(&table, watcher, kind, path)
                expected.insert(Watch(watcher: watcher, kind: kind, path: path))
            case 6..<9:
                let type =
                    [WatchEventType.nodeCreated, .nodeDeleted, .nodeDataChanged, .nodeChildrenChanged]
                    .randomElement(using: &generator) ?? .nodeCreated
                let heard = expected.filter { watch in
                    switch watch.kind {
                    case .data: watch.path == path && type != .nodeChildrenChanged
                    case .child: watch.path == path && (type == .nodeChildrenChanged || type == .nodeDeleted)
                    case .persistent: watch.path == path
                    case .persistentRecursive:
                        type != .nodeChildrenChanged
                            && (watch.path == "/" || path == watch.path || path.hasPrefix(watch.path + "/"))
                    }
                }
                #expect(
                    fire(&table, type, path) == Set(heard.map(\.watcher)).sorted(), "seed \(seed) step \(step)")
                expected.subtract(heard.filter { $0.kind == .data || $0.kind == .child })
            default:
                table.removeAll(of: AttachmentID(rawValue: watcher))
                expected = expected.filter { $0.watcher != watcher }
                names[place] += 10
            }
            #expect(table.count == expected.count, "seed \(seed) step \(step)")
            // Delay the cleanup for some steps, so that removed watchers are still in the table.
            if step % 50 > 25 {
                table.clear(pathCount: 1)
            } else if step % 50 == 25 {
                table.clear(pathCount: .max)
                #expect(table.pathCount == Set(expected.map(\.path)).count)
            }
            #expect(table.watcherCount == Set(expected.map(\.watcher)).count)
        }
    }

    @Test("a removed watcher is cleaned up incrementally, and its watches do not fire meanwhile")
    func clearing() {
        var table = WatchTable()
        for number in 0..<100 { add(&table, 1, .persistent, "/\(number)") }
        add(&table, 1, .persistentRecursive, "/")
        add(&table, 2, .persistent, "/99")
        table.removeAll(of: AttachmentID(rawValue: 1))
        #expect((table.count, table.watcherCount) == (1, 1))
        #expect(fire(&table, .nodeDataChanged, "/99") == [2])
        table.clear(pathCount: 41)
        // Another watcher still watches one of the paths.
        #expect(table.pathCount == 61)
        #expect(fire(&table, .nodeDataChanged, "/3") == [])
        table.clear(pathCount: 1_000)
        #expect(table.pathCount == 1)
        #expect(fire(&table, .nodeDataChanged, "/99") == [2])
    }

    @Test("a watch restored after a reconnect fires if it missed a change")
    func rearming() {
        #expect(WatchRearming.data(mzxid: nil, relativeZxid: 5) == .fire(.nodeDeleted))
        #expect(WatchRearming.data(mzxid: 6, relativeZxid: 5) == .fire(.nodeDataChanged))
        #expect(WatchRearming.data(mzxid: 5, relativeZxid: 5) == .arm)
        #expect(WatchRearming.exist(isThere: true) == .fire(.nodeCreated))
        #expect(WatchRearming.exist(isThere: false) == .arm)
        #expect(WatchRearming.child(pzxid: nil, relativeZxid: 5) == .fire(.nodeDeleted))
        #expect(WatchRearming.child(pzxid: 6, relativeZxid: 5) == .fire(.nodeChildrenChanged))
        #expect(WatchRearming.child(pzxid: 5, relativeZxid: 5) == .arm)
    }

    @Test("adding a watch checks a bounded number of a watcher's earlier paths")
    func boundedCompaction() {
        var (sets, mostCheckCount) = (WatchedSets(), 0)
        for number in 0..<150_000 {
            var checkCount = 0
            sets.add(number % 30_000) { _ in
                checkCount += 1
                return true
            }
            mostCheckCount = max(mostCheckCount, checkCount)
        }
        let left = Array(AnyIterator { sets.popLast() })
        #expect(mostCheckCount <= 8_192 && left.count <= 61_000 && Set(left) == Set(0..<30_000))
    }
}
