/// One dimension of the sweep: a series of workloads that differ from the typical one in a single property.
///
/// The typical workload has three servers on the local disk, 100,000 znodes of 100 bytes, and 16 clients with one
/// request in flight each.
package enum Curve: String, Sendable, CaseIterable {
    case writeRate = "write-rate"
    case writers, readers
    case setSize = "set-size"
    case getSize = "get-size"
    case children
    case nameSize = "name-size"
    case syncTime = "sync-time"
    case loadedDisk = "loaded-disk"
    case roundTrip = "round-trip"
    case loadedLinks = "loaded-links"
    case treeWrites = "tree-writes"
    case treeReads = "tree-reads"

    /// The servers and the tree of a point. Points with the same deployment share their servers.
    enum Deployment: Hashable {
        case cluster
        /// A cluster with a tree for each value size.
        case largeValues
        case slowDisks
        case longLinks
        /// Three copies of a large tree would not fit in the heaps of ZooKeepers on one machine.
        case standalone(keyCount: Int)
    }

    struct Point {
        let curve: Curve
        /// The position on the curve's axis.
        let label: String
        let workload: Workload
        let deployment: Deployment
        var delays = AddedDelays()

        var subject: String { "\(curve.title): \(label)" }

        /// The shortest round that has enough requests, or enough commits, for a ratio.
        var roundNanosecondsMin: UInt64 {
            let commits = 12_000 * (delays.syncMicroseconds + delays.linkMicroseconds)
            return UInt64(max(commits, workload.ratePerSecond.map { 50_000_000_000 / $0 } ?? 0))
        }
    }

    static let typicalKeyCount = 100_000

    package var title: String {
        switch self {
        case .writeRate: "Write rate"
        case .writers: "Writing clients"
        case .readers: "Reading clients"
        case .setSize: "Size of a set"
        case .getSize: "Size of a get"
        case .children: "Children per list"
        case .nameSize: "Size of a listed name"
        case .syncTime: "Added sync time"
        case .loadedDisk: "Slow disks under load"
        case .roundTrip: "Round trip between servers"
        case .loadedLinks: "Long links under load"
        case .treeWrites: "Tree size, writes"
        case .treeReads: "Tree size, reads"
        }
    }

    var points: [Point] {
        switch self {
        case .writeRate:
            [10, 100, 1000, 10_000].map { point("\(Format.count($0))/s", Workload(.set, 16, 64).at($0)) }
                + [point("saturated", Workload(.set, 16, 64))]
        case .writers, .readers:
            [1, 4, 16, 128, 1000].map { point(Format.count($0), Workload(kind, $0, 1)) }
        case .setSize, .getSize:
            zip([10, 100, 1000, 10_000, 100_000, 1_000_000], ["10 B", "100 B", "1 KB", "10 KB", "100 KB", "1 MB"])
                .map { point($1, Workload(kind, 16, 1, valueByteCount: $0), on: .largeValues) }
        case .children:
            [10, 100, 1000, 10_000, 100_000].map { count in
                var list = Workload(.list, 16, 1)
                list.childCount = count
                return point(Format.count(count), list)
            }
        case .nameSize:
            [10, 32, 100, 500].map { count in
                var list = Workload(.list, 16, 1)
                list.childCount = 1000
                list.nameByteCount = count
                return point("\(count) B", list)
            }
        case .syncTime: [0, 1, 10, 100, 700].map { slowDisk($0, Workload(.set, 16, 1)) }
        case .roundTrip: [0, 1, 10, 100].map { longLinks($0, Workload(.set, 16, 1)) }
        case .loadedDisk:
            [
                slowDisk(10, Workload(.set, 16, 64), ", saturated"),
                slowDisk(10, Workload(.set, 16, 1, valueByteCount: 100_000), ", 100 KB"),
                slowDisk(700, Workload(.set, 16, 256).at(500), ", 500/s"),
                slowDisk(700, Workload(.set, 40, 1, valueByteCount: 500_000), ", 500 KB"),
            ]
        case .loadedLinks:
            [
                longLinks(10, Workload(.set, 16, 64), ", saturated"),
                longLinks(100, Workload(.set, 16, 256).at(5000), ", 5,000/s"),
                longLinks(100, Workload(.set, 16, 1, valueByteCount: 100_000), ", 100 KB"),
            ]
        case .treeWrites, .treeReads:
            [1000, 10_000, 100_000, 1_000_000, 10_000_000].map {
                point(Format.count($0), Workload(kind, 16, 1), on: .standalone(keyCount: $0))
            }
        }
    }

    private var kind: Workload.Kind { [.readers, .getSize, .treeReads].contains(self) ? .get : .set }

    private func point(_ label: String, _ workload: Workload, on deployment: Deployment = .cluster) -> Point {
        Point(curve: self, label: label, workload: workload, deployment: deployment)
    }

    private func slowDisk(_ milliseconds: Int, _ workload: Workload, _ load: String = "") -> Point {
        var slow = point("\(milliseconds) ms\(load)", workload, on: .slowDisks)
        slow.delays.syncMicroseconds = milliseconds * 1000
        return slow
    }

    private func longLinks(_ milliseconds: Int, _ workload: Workload, _ load: String = "") -> Point {
        var distant = point("\(milliseconds) ms\(load)", workload, on: .longLinks)
        distant.delays.linkMicroseconds = milliseconds * 1000
        return distant
    }
}
