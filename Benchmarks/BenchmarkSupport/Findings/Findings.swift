/// The results of a command, in the common format from which tables, histories and reports are built.
package struct Findings: Codable, Sendable {
    package var figures: [Figure] = []
    package var charts: [Chart] = []
    package var goals: [Goal] = []
    /// Context and warnings needed to interpret the results.
    package var notes: [String] = []

    package init() {}

    /// Appends rounds to a result, creating the result if necessary.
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

    /// Adds a goal for the per-round ratio of two series.
    package mutating func evaluate(
        _ name: String, of dividends: [Double], to divisors: [Double], _ limit: Goal.Limit, bare: Spread? = nil
    ) {
        goals.append(Goal(name, Spread.knownRatio(of: dividends, to: divisors), limit, bare: bare))
    }

    /// Returns the per-round values of a result, or an empty array if it does not exist.
    package func rounds(_ subject: String, _ server: String, _ name: String) -> [Double] {
        index(subject, server, name).map { figures[$0].rounds } ?? []
    }

    private func index(_ subject: String, _ server: String, _ name: String) -> Int? {
        figures.firstIndex { $0.subject == subject && $0.server == server && $0.name == name }
    }

    /// Charts one result for all servers across several cases. `places` gives the x value of each case.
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

    /// The tables of medians. Cases with the same columns share a table.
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

    /// The tables, notes and goals as text for a terminal.
    package var lines: [String] {
        let verdicts = goals.isEmpty ? [] : ["", Goal.table(goals).text]
        return tables.flatMap { [$0.text, ""] } + notes.map { "note: \($0)" } + verdicts
    }
}

extension [String] {
    /// The elements without duplicates, in order of first occurrence.
    var distinct: [String] {
        var seen = Set<String>()
        return filter { seen.insert($0).inserted }
    }
}
