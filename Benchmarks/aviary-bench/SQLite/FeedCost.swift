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

    private struct Row {
        let writerCount: Int
        /// The write rate of each slice, for each setting.
        var rates: [[Double]] = Setting.allCases.map { _ in [] }

        var means: [Double] { rates.map { $0.reduce(0, +) / Double($0.count) } }
        /// The mean rate with a consumer, compared with the mean rate without a feed.
        var ratio: Double { means[2] / means[0] }

        /// Twice the standard error of `ratio`, from the paired slices.
        var margin: Double {
            let (ratio, count) = (ratio, Double(rates[0].count))
            let residuals = zip(rates[2], rates[0]).map { $0 - ratio * $1 }
            return 2 * (residuals.reduce(0) { $0 + $1 * $1 } / (count * (count - 1))).squareRoot() / means[0]
        }
    }

    private var results: [Row] = []

    /// - Parameters:
    ///   - work: the rows, and the duration of one slice.
    ///   - sliceCount: at least two.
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
            var result = Row(writerCount: count)
            for _ in 0..<sliceCount {
                for (index, setting) in Setting.allCases.enumerated().shuffled(using: &generator) {
                    let rows = stores[index]
                    let rate =
                        setting == .consumed
                        ? try await Self.consumedRate(work, rows, count)
                        : try await work.writeRate(rows, taskCount: count)
                    result.rates[index].append(rate)
                }
            }
            results.append(result)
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
        var table = TextTable([
            "writers", "feed disabled", "recording", "with a consumer", "ratio to disabled", "95% margin",
        ])
        for row in results {
            table.add(["\(row.writerCount)"] + row.means.map(Format.rate) + [row.ratio, row.margin].map(Format.ratio))
        }
        return table.text
    }

    var findings: Findings {
        results.reduce(into: Findings()) { findings, row in
            findings.add("change feed, \(row.writerCount) writing", "aviary", "slowdown", .share, [1 - row.ratio])
        }
    }

    var json: JSONValue {
        .list(
            results.map { row in
                .object(
                    [("writers", .signed(Int64(row.writerCount))), ("margin", .rounded(row.margin))]
                        + zip(Setting.allCases, row.means).map { ($0.rawValue, .rounded($1)) })
            })
    }
}
