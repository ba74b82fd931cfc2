/// Compares the latest value of each result in two histories.
package struct HistoryComparison: Encodable {
    package enum Verdict: String, Encodable {
        case better, worse
        /// The ranges of the rounds overlap, or the medians are within the tolerance.
        case same
    }

    package struct Change: Encodable {
        package var title: String
        package var before: Figure
        package var after: Figure
        /// The percentage change of the median, or nil if the earlier median was 0.
        package var percent: Double?
        package var verdict: Verdict
    }

    package private(set) var changes: [Change] = []
    package private(set) var notes: [String] = []

    package init(before: [RunRecord], after: [RunRecord], tolerancePercent: Double) throws {
        let (old, new) = (Self.newest(before), Self.newest(after))
        for key in after.flatMap({ run in run.findings.figures.map { Self.key(run, $0) } }).distinct {
            guard let (oldRun, oldFigure) = old[key], let (run, figure) = new[key] else { continue }
            let (was, now) = (oldFigure.spread, figure.spread)
            let percent = was.median == 0 ? nil : (now.median / was.median - 1) * 100
            let isApart =
                (now.lowest > was.highest || now.highest < was.lowest) && abs(percent ?? .infinity) > tolerancePercent
            let isBetter = (now.median > was.median) == [.perSecond, .ratio].contains(figure.unit)
            changes.append(
                Change(
                    title: run.title, before: oldFigure, after: figure, percent: percent,
                    verdict: !isApart ? .same : isBetter ? .better : .worse))
            if oldRun.machine != run.machine {
                notes.append("the runs are from different machines, so only counts are comparable")
            }
            if oldRun.findings.trees?[figure.subject] != run.findings.trees?[figure.subject] {
                notes.append("the runs do not state the same tree size and key distribution; check --keys")
            }
            notes += ["before: \(Self.origin(oldRun))", "after: \(Self.origin(run))"]
        }
        guard !changes.isEmpty else { throw BenchmarkError("the two histories have no result in common") }
        notes = notes.distinct
        let aloneCount = old.count + new.count - 2 * changes.count
        if aloneCount > 0 { notes.append("\(aloneCount) results appear in only one history") }
    }

    private static func origin(_ run: RunRecord) -> String { ([run.time] + run.arguments).joined(separator: " ") }

    private static func key(_ run: RunRecord, _ figure: Figure) -> String {
        [run.title, figure.subject, figure.server, figure.name].joined(separator: "\n")
    }

    private static func newest(_ runs: [RunRecord]) -> [String: (RunRecord, Figure)] {
        Dictionary(runs.flatMap { run in run.findings.figures.map { (key(run, $0), (run, $0)) } }) { $1 }
    }

    package var text: String {
        var table = TextTable(
            ["run", "case", "server", "result", "before", "after", "change", "verdict"], leftCount: 4)
        for change in changes {
            let figure = change.after
            table.add([
                change.title, figure.subject, figure.server, figure.name, figure.unit.text(change.before.spread.median),
                figure.unit.text(figure.spread.median),
                change.percent.map { "\($0 > 0 ? "+" : "")\(Format.decimal($0, 1)) %" } ?? "-",
                change.verdict.rawValue,
            ])
        }
        return ([table.text, ""] + notes).joined(separator: "\n")
    }
}
