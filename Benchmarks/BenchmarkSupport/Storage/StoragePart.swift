/// A measurement of the storage engine, with its default settings.
package enum StoragePart: String, Sendable, CaseIterable {
    case largeTree = "large-tree"
    case coldStore = "cold-store"
    case hugeTree = "huge-tree"
    case space, rejoin, writes

    /// The numbers of znodes. In `largeTree` and `hugeTree`, the smallest is the reference for the others.
    package var usualSizes: [Int] {
        switch self {
        case .largeTree: [10_000, 5_000_000]
        case .coldStore: [9_000_000]
        case .hugeTree: [1_000_000, 100_000_000]
        case .space, .rejoin: [2_000_000]
        case .writes: [100_000, 1_000_000]
        }
    }

    package var usualValueByteCount: Int {
        switch self {
        case .largeTree, .space: 100
        case .coldStore, .rejoin, .writes: 1024
        case .hugeTree: 16
        }
    }

    /// A round of `coldStore` is short, because its reads fill the page cache. A round of `space` includes the delay
    /// and the duration of a scrub.
    package var usualSeconds: Double {
        switch self {
        case .largeTree: 60
        case .coldStore, .hugeTree, .rejoin: 10
        case .writes: 5
        case .space: 240
        }
    }

    package var usualRoundCount: Int { self == .hugeTree ? 3 : 1 }

    /// States the key distribution of each case that has no label. The names of those cases have the tree's size.
    ///
    /// - Parameter workload: the steady load of `space`.
    package func labelKeys(in findings: inout Findings, workload: Workload) {
        for subject in findings.figures.map(\.subject) where subject.split(separator: " ").contains("client") {
            findings.label(subject, tree: "\(Format.count(LoadedTree.hotKeyCount)) hot keys")
        }
        let distribution = self == .space && workload.kind.isZipf ? "zipf" : "uniform"
        findings.labelRemaining(tree: self == .hugeTree ? "ordered load, then uniform" : distribution)
    }
}
