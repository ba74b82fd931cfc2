import Aviary
import BenchmarkSupport
import CoreTypes
import ToolOutput

/// Measures how much the change feed slows the writers of an embedded store. Short slices alternate between a store
/// without a feed and one with a feed, so that both see the same drift of the machine.
struct FeedCost {
    private enum Setting: String, CaseIterable {
        case disabled, recording, consumed
    }

    private var rates: [(writerCount: Int, means: [Double])] = []

    /// - Parameter work: the rows, and the duration of one slice.
    init(_ work: SQLiteComparison, sliceCount: Int) async throws {
        try ScratchDirectory.make(work.directory)
        defer { ScratchDirectory.remove(work.directory) }
        var generator = SplitMix64(seed: 1)
        var stores: [AviaryRows] = []
        for setting in Setting.allCases {
            var options = StoreOptions()
            options.feedRetentionSeconds = setting == .disabled ? 0 : 3_600
            let rows = AviaryRows(store: try await MetadataStore.open("\(work.directory)/\(setting)", options: options))
            try await rows.store.create("/rows")
            _ = try await work.load(rows, taskCount: 8)
            stores.append(rows)
        }
        for count in [1, work.writerCount] {
            ProgressReporter.step("cost of the change feed, \(count) writers")
            var means = stores.map { _ in 0.0 }
            for _ in 0..<sliceCount {
                for (index, setting) in Setting.allCases.enumerated().shuffled(using: &generator) {
                    let rows = stores[index]
                    let rate =
                        setting == .consumed
                        ? try await Self.consumedRate(work, rows, count)
                        : try await work.writeRate(rows, taskCount: count)
                    means[index] += rate / Double(sliceCount)
                }
            }
            rates.append((count, means))
        }
        for rows in stores { try await rows.close() }
    }

    /// The write rate while a task of this process receives every change.
    private static func consumedRate(_ work: SQLiteComparison, _ rows: AviaryRows, _ writerCount: Int) async throws
        -> Double
    {
        let feed = rows.store.changes(under: "/rows", after: try rows.store.openView().zxid)
        let consumer = Task {
            for try await transaction in feed where transaction.changes.first?.path == "/rows" { break }
        }
        defer { consumer.cancel() }
        let rate = try await work.writeRate(rows, taskCount: writerCount)
        try await rows.set("/rows", [])
        try await consumer.value
        return rate
    }

    var text: String {
        var table = TextTable(["writers", "feed disabled", "recording", "with a consumer", "ratio to disabled"])
        for (count, means) in rates {
            table.add(["\(count)"] + means.map(Format.rate) + [Format.ratio(means[2] / means[0])])
        }
        return table.text
    }

    var json: JSONValue {
        .list(
            rates.map { count, means in
                .object(
                    [("writers", .signed(Int64(count)))]
                        + zip(Setting.allCases, means).map { ($0.rawValue, .rounded($1)) })
            })
    }
}
