/// The newest value of each figure in one history beside that in another.
package struct HistoryComparison: Encodable {
    package enum Verdict: String, Encodable {
        case better, worse
        /// The rounds of the two overlap, or their medians are within the tolerance.
        case same
    }

    package struct Change: Encodable {
        package var title: String
        package var before: Figure
        package var after: Figure
        /// Of the median; nil when that was 0 before.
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
            let isBetter = (now.median > was.median) == (figure.unit == .perSecond)
            changes.append(
                Change(
                    title: run.title, before: oldFigure, after: figure, percent: percent,
                    verdict: !isApart ? .same : isBetter ? .better : .worse))
            if oldRun.machine != run.machine { notes.append("the machines differ: only counts can be compared") }
            notes += ["before: \(Self.origin(oldRun))", "after: \(Self.origin(run))"]
        }
        guard !changes.isEmpty else { throw BenchmarkError("the two histories have no figure in common") }
        notes = notes.distinct
        let aloneCount = old.count + new.count - 2 * changes.count
        if aloneCount > 0 { notes.append("\(aloneCount) figures are in one history only") }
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
            ["run", "case", "server", "figure", "before", "after", "change", "verdict"], leftCount: 4)
        for change in changes {
            let figure = change.after
            table.add([
                change.title, figure.subject, figure.server, figure.name, figure.unit.text(change.before.spread.median),
                figure.unit.text(figure.spread.median),
                change.percent.map { "\($0 > 0 ? "+" : "")\(Figures.decimal($0, 1)) %" } ?? "-",
                change.verdict.rawValue,
            ])
        }
        return ([table.text, ""] + notes).joined(separator: "\n")
    }
}
