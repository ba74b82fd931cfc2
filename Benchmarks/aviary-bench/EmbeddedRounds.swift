import BenchmarkSupport
import CoreTypes

/// The results of the embedded benchmark.
struct EmbeddedRounds {
    /// A quantity with one value per round. The names are those of the JSON output. "Bare" marks the raw disk, and
    /// "minimal" marks `MinimalStore`.
    enum Series: String, CaseIterable {
        case bareWriteP50, oneWriterP50, oneWriterP99, bareGroupsRate, manyWritersRate, manyWritersP99
        case ownWritersRate, ownWritersP99, syncsPerWrite, rawGetsRate, storeGetsRate, deltaGetsRate, othersCPU
        case bareWriteP99, minimalWriterP50, minimalWriterP99, minimalWritersRate

        var unit: Figure.Unit { rawValue.hasSuffix("Rate") ? .perSecond : .nanoseconds }
    }

    let writerCount: Int
    var values: [Series: [Double]] = [:]
    /// The ratios that `CodeBaseline` measured in each round.
    var emptyCode: [[Double]] = []

    private subscript(series: Series) -> [Double] { values[series] ?? [] }

    /// The rows of the table. Each is the ratio of a series to its baseline.
    private var cases: [(name: String, title: String, own: Series, tail: Series?, baseline: Series)] {
        let many = "\(writerCount) writers"
        return [
            ("write1", "synced set, 1 writer", .oneWriterP50, .oneWriterP99, .bareWriteP50),
            ("write1-bare", "minimal store, 1 writer", .minimalWriterP50, .minimalWriterP99, .bareWriteP50),
            ("write64-own", "synced set, \(many), own znodes", .ownWritersRate, .ownWritersP99, .bareGroupsRate),
            ("write64", "synced set, \(many), all znodes", .manyWritersRate, .manyWritersP99, .bareGroupsRate),
            ("write64-bare", "minimal store, \(many)", .minimalWritersRate, nil, .bareGroupsRate),
            ("get-lmdb", "get from LMDB", .storeGetsRate, nil, .rawGetsRate),
            ("get-delta", "get from the delta", .deltaGetsRate, nil, .rawGetsRate),
        ]
    }

    /// Returns a result by its `--require` name.
    func spread(_ name: String) -> Spread {
        guard let row = cases.first(where: { name == $0.name || name == "\($0.name)-rate" }) else { return Spread([]) }
        return name == row.name ? Spread.ratio(of: self[row.own], to: self[row.baseline]) : Spread(self[row.own])
    }

    private var emptyCodeNote: String {
        let parts = CodeBaseline.lineCounts.enumerated().map { index, count in
            let ratio = Spread(emptyCode.map { $0[index] })
            return "\(Format.ratio(ratio.median)) (\(ratio.range(Format.ratio))) with \(count) cache lines"
        }
        return "raw write latency with empty code, relative to none: " + parts.joined(separator: ", ")
    }

    /// The result table and its notes.
    var lines: [String] {
        func median(_ series: Series) -> String { series.unit.text(Spread(self[series]).median) }
        var table = TextTable(["case", "Aviary", "p99", "baseline", "ratio", "lowest", "highest"])
        for row in cases {
            let ratio = spread(row.name)
            let cells = [row.title, median(row.own), row.tail.map(median) ?? "-", median(row.baseline)]
            table.add(cells + [ratio.median, ratio.lowest, ratio.highest].map(Format.ratio))
        }
        let syncs = Spread(self[.syncsPerWrite]).median
        var lines = [
            table.text,
            "\(writerCount) writers, all znodes: \(Format.decimal(syncs > 0 ? 1 / syncs : 0, 1)) sets per sync;"
                + " raw write: p99 \(median(.bareWriteP99))",
            emptyCodeNote,
        ]
        let others = Spread(self[.othersCPU]).median
        if others > ServerComparison.Options().othersMax {
            lines.append("note: other load used \(Format.decimal(others, 2)) cores; repeat the run on an idle machine")
        }
        return lines
    }

    var findings: Findings {
        var findings = Findings()
        func add(_ subject: String, _ server: String, _ series: Series) {
            findings.add(subject, server, series.unit == .perSecond ? "rate" : "p50", series.unit, self[series])
        }
        for row in cases where !row.name.hasSuffix("-bare") {
            let subject = String(row.title.trimmingPrefix("synced set, "))
            add(subject, "embedded", row.own)
            add(subject, "floor", row.baseline)
        }
        add("1 writer", "bare store", .minimalWriterP50)
        add("\(writerCount) writers, all znodes", "bare store", .minimalWritersRate)
        findings.notes.append(emptyCodeNote)
        return findings
    }

    /// The per-round results as JSON.
    var json: JSONValue {
        let series = Series.allCases.map { ($0.rawValue, JSONValue.rounded(self[$0])) }
        return .object(series + [("emptyCodeRatios", .list(emptyCode.map { .rounded($0) }))])
    }
}
