/// What a command found, in the one shape that tables, histories and reports are made of.
package struct Findings: Codable, Sendable {
    package var figures: [Figure] = []
    package var charts: [Chart] = []
    package var goals: [Goal] = []
    /// What must be known to read the figures.
    package var notes: [String] = []

    package init() {}

    /// Adds rounds to a figure, which is new if need be.
    package mutating func add(
        _ subject: String, _ server: String, _ name: String, _ unit: Figure.Unit, _ rounds: [Double]
    ) {
        if let index = index(subject, server, name) {
            figures[index].rounds += rounds
        } else {
            figures.append(Figure(subject: subject, server: server, name: name, unit: unit, rounds: rounds))
        }
    }

    package mutating func add(_ other: Findings) {
        figures += other.figures
        charts += other.charts
        goals += other.goals
        notes += other.notes
    }

    /// Adds a goal for a ratio, taken round by round.
    package mutating func judge(
        _ name: String, of dividends: [Double], to divisors: [Double], _ limit: Goal.Limit, bare: Spread? = nil
    ) {
        goals.append(Goal(name, Spread.knownRatio(of: dividends, to: divisors), limit, bare: bare))
    }

    /// None for a figure that there is not.
    package func rounds(_ subject: String, _ server: String, _ name: String) -> [Double] {
        index(subject, server, name).map { figures[$0].rounds } ?? []
    }

    private func index(_ subject: String, _ server: String, _ name: String) -> Int? {
        figures.firstIndex { $0.subject == subject && $0.server == server && $0.name == name }
    }

    /// Draws one figure of all servers over several cases, each of which has its place on the axis.
    mutating func plot(_ name: String, title: String, over axis: Chart.Axis, _ places: [(subject: String, x: Int)]) {
        guard let unit = figures.first(where: { $0.name == name })?.unit else { return }
        var chart = Chart(title: title, x: axis, y: Chart.Axis(name, unit, isLogarithmic: unit == .nanoseconds))
        for (subject, x) in places {
            for figure in figures where figure.subject == subject && figure.name == name {
                chart.add(figure.server, x: Double(x), y: figure.spread.median)
            }
        }
        charts.append(chart)
    }

    /// The medians; cases that have the same figures share a table.
    var tables: [TextTable] {
        var tables: [TextTable] = []
        for subject in figures.map(\.subject).distinct {
            let own = figures.filter { $0.subject == subject }
            let names = own.map(\.name).distinct
            let header = ["case", "server"] + names
            let place = tables.firstIndex { $0.header == header } ?? tables.count
            if place == tables.count { tables.append(TextTable(header, leftCount: 2)) }
            for (row, server) in own.map(\.server).distinct.enumerated() {
                let cells = names.map { name in
                    own.first { $0.server == server && $0.name == name }.map { $0.unit.text($0.spread.median) } ?? "-"
                }
                tables[place].add([row == 0 ? subject : "", server] + cells)
            }
        }
        return tables
    }

    /// All but the charts, for a terminal.
    package var lines: [String] {
        let verdicts = goals.isEmpty ? [] : ["", Goal.table(goals).text]
        return tables.flatMap { [$0.text, ""] } + notes.map { "note: \($0)" } + verdicts
    }
}

extension [String] {
    /// Each once, where it first stands.
    var distinct: [String] {
        var seen = Set<String>()
        return filter { seen.insert($0).inserted }
    }
}
