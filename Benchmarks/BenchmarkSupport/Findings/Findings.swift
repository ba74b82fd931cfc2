/// The results of a command, in the common format from which tables, histories and reports are built.
package struct Findings: Codable, Sendable {
    package var figures: [Figure] = []
    package var charts: [Chart] = []
    package var goals: [Goal] = []
    /// Context and warnings needed to interpret the results.
    package var notes: [String] = []
    // These are optional, because older histories lack them.
    /// The conditions that make the whole run unreliable.
    package private(set) var warnings: [String]?
    /// The tree size and key distribution of each case.
    private(set) var trees: [String: String]?
    /// Whether each case is a table of its own, with a column for each server.
    var hasServerColumns: Bool?
    /// A headline that interprets the results, followed by its reasons.
    var conclusions: [String]?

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
        notes = (notes + other.notes).distinct
        addConditions(of: other)
    }

    /// Adds only the warnings and tree labels of other findings.
    mutating func addConditions(of other: Findings) {
        for warning in other.warnings ?? [] { warn(warning) }
        for (subject, tree) in other.trees ?? [:] { label(subject, tree: tree) }
    }

    mutating func warn(_ text: String) { warnings = ((warnings ?? []) + [text]).distinct }

    mutating func label(_ subject: String, tree: String) { trees = (trees ?? [:]).merging([subject: tree]) { $1 } }

    /// Labels every case that has no label yet.
    package mutating func labelRemaining(tree: String) {
        for subject in figures.map(\.subject) where trees?[subject] == nil { label(subject, tree: tree) }
    }

    /// Warns if other load used too many cores in the median round.
    mutating func checkNoise(_ otherCores: [Double]) {
        let limit = ServerComparison.Options().othersMax
        guard Spread(otherCores).median > limit else { return }
        warn(
            "noisy machine: other load used more than \(limit) cores during measurements; repeat the run on an idle machine"
        )
    }

    /// Adds a goal for the per-round ratio of two series.
    package mutating func evaluate(
        _ name: String, of dividends: [Double], to divisors: [Double], _ limit: Goal.Limit, bare: Spread? = nil
    ) {
        goals.append(Goal(name, Spread.knownRatio(of: dividends, to: divisors), limit, bare: bare))
    }

    /// Adds a goal for a result itself, in multiples of `unit`.
    mutating func evaluate(_ name: String, of values: [Double], in unit: Double, _ limit: Goal.Limit) {
        evaluate(name, of: values, to: values.map { _ in unit }, limit)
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
        if hasServerColumns == true { return figures.map(\.subject).distinct.map(tableByServer) }
        var tables: [TextTable] = []
        for subject in figures.map(\.subject).distinct {
            let own = figures.filter { $0.subject == subject }
            let names = own.map(\.name).distinct
            let tree = trees?[subject]
            let labels = tree.map { [subject, $0] } ?? [subject]
            let header = (tree == nil ? ["case", "server"] : ["case", "tree", "server"]) + names
            let place = tables.firstIndex { $0.header == header } ?? tables.count
            if place == tables.count { tables.append(TextTable(header, leftCount: labels.count + 1)) }
            for (row, server) in own.map(\.server).distinct.enumerated() {
                let cells = names.map { name in
                    own.first { $0.server == server && $0.name == name }.map { $0.unit.text($0.spread.median) } ?? "-"
                }
                tables[place].add(labels.map { row == 0 ? $0 : "" } + [server] + cells)
            }
        }
        return tables
    }

    /// The medians of one case, followed by the first server's ratio to each other server.
    private func tableByServer(_ subject: String) -> TextTable {
        let own = figures.filter { $0.subject == subject }
        let servers = own.map(\.server).distinct
        let title = trees?[subject].map { "\(subject) (\($0))" } ?? subject
        var table = TextTable([title] + servers + servers.dropFirst().map { "ratio to \($0)" })
        for name in own.map(\.name).distinct {
            let row = servers.map { server in own.first { $0.server == server && $0.name == name } }
            let cells: [String] = row.map { $0.map { $0.unit.text($0.spread.median) } ?? "-" }
            let medians: [Double] = row.map { $0?.spread.median ?? .nan }
            table.add([name] + cells + medians.dropFirst().map { Format.ratio(medians[0] / $0) })
        }
        return table
    }

    /// The tables, notes and goals as text for a terminal.
    package var lines: [String] {
        let verdicts = goals.isEmpty ? [] : ["", Goal.table(goals).text]
        let top: [String] = (warnings ?? []).flatMap { ["warning: \($0)", ""] } + tables.flatMap { [$0.text, ""] }
        let summary: [String] = (conclusions ?? []).enumerated().map { $0 == 0 ? "\n\($1)" : "  \($1)" }
        return top + notes.map { "note: \($0)" } + verdicts + summary
    }
}

extension [String] {
    /// The elements without duplicates, in order of first occurrence.
    var distinct: [String] {
        var seen = Set<String>()
        return filter { seen.insert($0).inserted }
    }
}
