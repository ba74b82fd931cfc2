/// Turns the points of a sweep into ratios, a chart for each curve, and a list of the worst points.
struct CurveSummary {
    /// The figure of each compared result, and its name in charts and sentences.
    private static let results = [
        (figure: "rate", title: "throughput"), (figure: "p99", title: "p99"), (figure: "CPU each", title: "CPU time"),
        (figure: "written each", title: "bytes written"),
    ]
    /// Takes the place of a server's name in the figures that are ratios.
    static let ratioName = "advantage"

    private struct Ratio {
        let point: Curve.Point
        let result: String
        let own: Figure
        let other: Figure
        /// The per-round ratios, where above 1 means that the first server is better.
        let rounds: [Double]

        var median: Double { Spread(rounds).median }

        var sentence: String {
            let values = [own, other].map { $0.unit.text($0.spread.median) }
            return "Worst ratio for \(result): \(Figure.Unit.ratio.text(median)) at “\(point.subject)”"
                + " (\(own.server) \(values[0]), \(other.server) \(values[1]))."
        }
    }

    private(set) var findings = Findings()
    private var ratios: [Ratio] = []

    /// - Parameter servers: the names of the two servers.
    init(_ measured: [(point: Curve.Point, findings: Findings)], servers: [String]) {
        for (point, found) in measured { add(point, found, servers: servers) }
        let worstFirst = ratios.sorted { $0.median < $1.median }
        for curve in worstFirst.map(\.point.curve.rawValue).distinct {
            findings.charts.append(chart(ratios.filter { $0.point.curve.rawValue == curve }))
        }
        findings.notes.append(
            "“\(Self.ratioName)” is the ratio of the two servers. Above 1, \(servers[0]) is better: it has more"
                + " throughput, or a lower p99, or less CPU time or fewer bytes written per request.")
        let worstOfEach = worstFirst.map(\.result).distinct.compactMap { result in
            worstFirst.first { $0.result == result }?.sentence
        }
        let counts = Self.results.map { result in
            "\(ratios.count { $0.result == result.title && $0.median < 0.8 }) for \(result.title)"
        }
        findings.conclusions =
            worstOfEach + [
                "Points with a ratio below 0.8, out of \(measured.count): \(counts.joined(separator: ", "))."
            ]
    }

    private mutating func add(_ point: Curve.Point, _ found: Findings, servers: [String]) {
        // A read writes nothing, so its bytes would be those of unrelated work.
        let results = Self.results.filter { point.workload.writes || $0.figure != "written each" }
        var kept = found
        kept.figures.removeAll { figure in figure.name != "p50" && !results.contains { $0.figure == figure.name } }
        // Background work falls into only some rounds, so a median would omit it.
        for (index, cost) in kept.figures.enumerated() where cost.name.hasSuffix(" each") {
            let rates = found.rounds(point.subject, cost.server, "rate")
            kept.figures[index].rounds = [zip(cost.rounds, rates).map(*).reduce(0, +) / max(rates.reduce(0, +), 1)]
        }
        for result in results {
            let pair = servers.compactMap { name in kept.figures.first { $0.server == name && $0.name == result.figure }
            }
            guard pair.count == 2 else { continue }
            let (dividend, divisor) = result.figure == "rate" ? (pair[0], pair[1]) : (pair[1], pair[0])
            let rounds = zip(dividend.rounds, divisor.rounds).filter { $0 > 0 && $1 > 0 }.map { $0 / $1 }
            guard !rounds.isEmpty else { continue }
            ratios.append(Ratio(point: point, result: result.title, own: pair[0], other: pair[1], rounds: rounds))
            kept.add(point.subject, Self.ratioName, result.figure, .ratio, rounds)
        }
        findings.add(kept)
    }

    private func chart(_ own: [Ratio]) -> Chart {
        let labels = own.map(\.point.label).distinct
        var chart = Chart(
            title: own[0].point.curve.title, x: Chart.Axis("", categories: labels),
            y: Chart.Axis("advantage of \(own[0].own.server) over \(own[0].other.server)", .ratio, isLogarithmic: true))
        for (position, label) in labels.enumerated() {
            for ratio in own where ratio.point.label == label {
                chart.add(ratio.result, x: Double(position), y: ratio.median)
            }
        }
        return chart
    }
}
