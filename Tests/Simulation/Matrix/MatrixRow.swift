/// A row of the corruption matrix: one kind of disk damage, with the results that the paper below reports for it.
///
/// Source: Alagappan et al., *Protocol-Aware Recovery for Consensus-Based Storage* (FAST 2018), §5.
package enum MatrixRow: String, CaseIterable, Sendable {
    case payload
    case header
    case unmarked
    case corruption
    case errors
    case lagging
    case snapshots
    case files

    /// The number of test cases for this kind of damage. Depending on the row, they cover every combination or are
    /// drawn at random.
    package var caseCount: Int {
        switch self {
        case .payload, .header, .unmarked: 4_096
        case .corruption, .errors, .lagging: 5_000
        case .snapshots: 1_000
        case .files: MatrixFileFault.combinationCount
        }
    }

    package var title: String {
        switch self {
        case .payload: "records of 4 entries on 3 replicas, every combination"
        case .header: "group headers of those entries, every combination"
        case .unmarked: "group headers, no mark after the last group, every combination"
        case .corruption: "random corrupt log blocks"
        case .errors: "random unreadable log blocks"
        case .lagging: "random corrupt log blocks, one replica lagging, one starting late"
        case .snapshots: "corrupt snapshots, with one replica lagging so far that it needs one"
        case .files: "entire files and their headers, every combination"
        }
    }

    /// The results that the paper on protocol-aware recovery reports for this kind of damage, for ZooKeeper and for the
    /// paper's own protocol, CTRL.
    package var paper: String {
        switch self {
        case .payload, .header, .unmarked:
            "ZooKeeper: 46 of 2401 correct, 2355 unsafe (it truncates) or unavailable (it crashes); CTRL: all correct"
        case .corruption: "ZooKeeper: 3537 of 5000 correct, 656 unsafe, 807 unavailable; CTRL: all correct"
        case .errors: "ZooKeeper: 2531 of 5000 correct, 0 unsafe, 2469 unavailable; CTRL: all correct"
        case .snapshots: "ZooKeeper: 383 of 1000 correct, 200 unsafe, 417 unavailable; CTRL: all correct"
        case .files:
            "ZooKeeper: 479 of 1000 correct, 192 unsafe, 329 unavailable; CTRL: none unsafe, it refuses to start"
        case .lagging: "ZooKeeper: 1888 of 5000 correct, 1806 unsafe, 1306 unavailable; CTRL: all correct"
        }
    }
}
