import BenchmarkSupport
import CoreTypes

/// The results of the embedded benchmark. Each array has one element per round.
struct EmbeddedRounds {
    var bareWrite: [LatencyHistogram] = []
    var oneWriter: [LatencyHistogram] = []
    /// The single-writer latencies of `MinimalStore`.
    var bareStoreWriter: [LatencyHistogram] = []
    /// The ratios measured by `CodeBaseline`.
    var emptyCode: [[Double]] = []
    /// The writes per second of the raw group-write loop.
    var bareGroups: [Double] = []
    /// The writes per second of `MinimalStore` with concurrent writers.
    var bareStoreWriters: [Double] = []
    var manyWriters: [Double] = []
    var manyLatencies: [LatencyHistogram] = []
    /// The writes per second when each writer has its own znode.
    var ownWriters: [Double] = []
    var ownLatencies: [LatencyHistogram] = []
    /// The transaction log syncs per set, with concurrent writers.
    var syncsPerWrite: [Double] = []
    var rawGets: [Double] = []
    var storeGets: [Double] = []
    var deltaGets: [Double] = []
    /// The CPU cores used by other load on the machine.
    var othersCPU: [Double] = []

    private static func percentile(_ share: Double, _ series: [LatencyHistogram]) -> [Double] {
        series.map { Double($0.percentile(share)) }
    }

    /// Returns a result by its `--require` name.
    func spread(_ name: String) -> Spread {
        switch name {
        case "write1":
            Spread.ratio(of: Self.percentile(0.5, oneWriter), to: Self.percentile(0.5, bareWrite))
        case "write1-bare":
            Spread.ratio(of: Self.percentile(0.5, bareStoreWriter), to: Self.percentile(0.5, bareWrite))
        case "write64": Spread.ratio(of: manyWriters, to: bareGroups)
        case "write64-bare": Spread.ratio(of: bareStoreWriters, to: bareGroups)
        case "write64-own": Spread.ratio(of: ownWriters, to: bareGroups)
        case "get-lmdb": Spread.ratio(of: storeGets, to: rawGets)
        case "get-delta": Spread.ratio(of: deltaGets, to: rawGets)
        case "get-lmdb-rate": Spread(storeGets)
        case "get-delta-rate": Spread(deltaGets)
        default: Spread([])
        }
    }

    private var emptyCodeNote: String {
        let parts = CodeBaseline.lineCounts.enumerated().map { index, count in
            let ratio = Spread(emptyCode.map { $0[index] })
            return "\(Format.ratio(ratio.median)) (\(Format.ratio(ratio.lowest)) .. \(Format.ratio(ratio.highest)))"
                + " with \(count) cache lines"
        }
        return "raw write latency with empty code, relative to none: " + parts.joined(separator: ", ")
    }

    /// Returns the result table and its notes.
    func lines(writerCount: Int) -> [String] {
        func time(_ share: Double, _ series: [LatencyHistogram]) -> String {
            Format.time(Spread(Self.percentile(share, series)).median)
        }
        func rate(_ series: [Double]) -> String { Format.rate(Spread(series).median) }
        let rows = [
            ("write1", "synced set, 1 writer", time(0.5, oneWriter), time(0.99, oneWriter), time(0.5, bareWrite)),
            (
                "write1-bare", "minimal store, 1 writer", time(0.5, bareStoreWriter), time(0.99, bareStoreWriter),
                time(0.5, bareWrite)
            ),
            (
                "write64-own", "synced set, \(writerCount) writers, own znodes", rate(ownWriters),
                time(0.99, ownLatencies), rate(bareGroups)
            ),
            (
                "write64", "synced set, \(writerCount) writers, all znodes", rate(manyWriters),
                time(0.99, manyLatencies), rate(bareGroups)
            ),
            ("write64-bare", "minimal store, \(writerCount) writers", rate(bareStoreWriters), "-", rate(bareGroups)),
            ("get-lmdb", "get from LMDB", rate(storeGets), "-", rate(rawGets)),
            ("get-delta", "get from the delta", rate(deltaGets), "-", rate(rawGets)),
        ]
        var table = TextTable(["case", "Aviary", "p99", "baseline", "ratio", "lowest", "highest"])
        for (name, what, own, tail, floor) in rows {
            let ratio = spread(name)
            table.add([
                what, own, tail, floor, Format.ratio(ratio.median), Format.ratio(ratio.lowest),
                Format.ratio(ratio.highest),
            ])
        }
        let syncs = Spread(syncsPerWrite).median
        var lines = [
            table.text,
            "\(writerCount) writers, all znodes: \(Format.decimal(syncs > 0 ? 1 / syncs : 0, 1)) sets per sync;"
                + " raw write: p99 \(time(0.99, bareWrite))",
            emptyCodeNote,
        ]
        let others = Spread(othersCPU).median
        if others > ServerComparison.Options().othersMax {
            lines.append("note: other load used \(Format.decimal(others, 2)) cores; repeat the run on an idle machine")
        }
        return lines
    }

    func findings(writerCount: Int) -> Findings {
        var findings = Findings()
        let rows: [(String, Figure.Unit, [Double], [Double])] = [
            ("1 writer", .nanoseconds, Self.percentile(0.5, oneWriter), Self.percentile(0.5, bareWrite)),
            ("\(writerCount) writers, own znodes", .perSecond, ownWriters, bareGroups),
            ("\(writerCount) writers, all znodes", .perSecond, manyWriters, bareGroups),
            ("get from LMDB", .perSecond, storeGets, rawGets), ("get from the delta", .perSecond, deltaGets, rawGets),
        ]
        for (subject, unit, own, floor) in rows {
            for (server, rounds) in [("embedded", own), ("floor", floor)] {
                findings.add(subject, server, unit == .perSecond ? "rate" : "p50", unit, rounds)
            }
        }
        findings.add(rows[0].0, "bare store", "p50", .nanoseconds, Self.percentile(0.5, bareStoreWriter))
        findings.add(rows[2].0, "bare store", "rate", .perSecond, bareStoreWriters)
        findings.notes.append(emptyCodeNote)
        return findings
    }

    /// The per-round results as JSON.
    var json: JSONValue {
        func series(_ name: String, _ values: [Double]) -> (String, JSONValue) {
            (name, .list(values.map { .rounded($0) }))
        }
        return .object([
            series("bareWriteP50", Self.percentile(0.5, bareWrite)),
            series("oneWriterP50", Self.percentile(0.5, oneWriter)),
            series("oneWriterP99", Self.percentile(0.99, oneWriter)), series("bareGroupsRate", bareGroups),
            series("manyWritersRate", manyWriters), series("manyWritersP99", Self.percentile(0.99, manyLatencies)),
            series("ownWritersRate", ownWriters), series("ownWritersP99", Self.percentile(0.99, ownLatencies)),
            series("syncsPerWrite", syncsPerWrite), series("rawGetsRate", rawGets),
            series("storeGetsRate", storeGets), series("deltaGetsRate", deltaGets), series("othersCPU", othersCPU),
            ("emptyCodeRatios", .list(emptyCode.map { .list($0.map { .rounded($0) }) })),
        ])
    }
}
