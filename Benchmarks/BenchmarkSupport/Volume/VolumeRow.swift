/// One row of the comparison on modeled volumes, with its default settings.
package enum VolumeRow: String, Sendable, CaseIterable {
    case set2048 = "set-2048"
    case set128 = "set-128"
    case single, paced, crash, restart
    case largeValues = "large-values"
    case large2048 = "large-2048"
    case smallValues = "small-values"
    case overload

    /// The servers and the tree of a row. Rows with the same setup share their servers.
    struct Setup: Equatable {
        var znodeCount: Int
        var valueByteCount = 1024
        var replicaCount = 1
    }

    var setup: Setup {
        switch self {
        case .set2048, .set128, .single, .paced, .crash, .restart: Setup(znodeCount: 1_000_000)
        case .largeValues, .large2048: Setup(znodeCount: 100_000, valueByteCount: 4096)
        case .smallValues: Setup(znodeCount: 3_000_000, valueByteCount: 100)
        // Three volumes and three heaps must fit in memory.
        case .overload: Setup(znodeCount: 250_000, replicaCount: 3)
        }
    }

    var workload: Workload {
        switch self {
        case .set2048, .large2048: Workload(.set, 16, 128)
        case .set128, .largeValues, .smallValues: Workload(.set, 16, 8)
        case .single: Workload(.set, 1, 1)
        case .paced: Workload(.set, 16, 128).at(5000)
        case .crash, .restart: Workload(.mixed, 16, 8)
        case .overload: Workload(.set, 48, 128)
        }
    }

    /// A tuned ZooKeeper takes a snapshot after up to a million writes, and Aviary after a log of the store's size. A
    /// single writer is too slow for either. For `crash` and `restart`, this is a timeout.
    var usualSeconds: Double {
        switch self {
        case .set2048, .set128, .largeValues, .large2048, .smallValues: 180
        case .single: 20
        case .paced: 420
        case .crash, .restart: 300
        case .overload: 600
        }
    }
}
