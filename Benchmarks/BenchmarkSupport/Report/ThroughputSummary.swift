/// The throughput of each case that ran on several servers, with ratios to its primary server.
struct ThroughputSummary {
    private struct Case {
        var subject: String
        var tree: String?
        /// The primary server is first.
        var rates: [Figure]

        /// The median of the per-round ratios between the primary server and another.
        func ratio(to other: Figure) -> String {
            Spread.knownRatio(of: rates[0].rounds, to: other.rounds).map { Format.ratio($0.median) } ?? "-"
        }
    }

    private let cases: [Case]

    init(_ findings: Findings) {
        let rates = findings.figures.filter { $0.name == "rate" }
        cases = rates.map(\.subject).distinct.map { subject in
            let own = rates.filter { $0.subject == subject }
            let ordered = own.filter { $0.server == "aviaryd" } + own.filter { $0.server != "aviaryd" }
            return Case(subject: subject, tree: findings.trees?[subject], rates: ordered)
        }.filter { $0.rates.count > 1 }
    }

    /// For each pair of servers, a sentence with the range of their ratios.
    var sentences: [String] {
        let ratios = cases.flatMap { one in
            one.rates.dropFirst().compactMap { other in
                Spread.knownRatio(of: one.rates[0].rounds, to: other.rounds).map {
                    (one.rates[0].server, other.server, $0.median)
                }
            }
        }
        return ratios.map { server, other, _ in
            let spread = Spread(ratios.filter { $0.0 == server && $0.1 == other }.map(\.2))
            let range = [spread.lowest, spread.highest].map(Format.ratio).distinct.joined(separator: " to ")
            return "\(server) has \(range) times the throughput of \(other)."
        }.distinct
    }

    /// One bar chart per case, each with its own scale.
    ///
    /// - Parameter servers: every server on the page, so that each has the same color in all charts.
    func html(servers: [String]) -> String {
        cases.map { one in
            let highest = one.rates.map(\.spread.median).reduce(1, max)
            let rows = one.rates.enumerated().map { index, rate in
                let width = Format.decimal(100 * rate.spread.median / highest, 1)
                let color = ChartDrawing.color(of: rate.server, among: servers)
                return """
                    <span>\(rate.server.escaped)</span><span><i style='width:\(width)%;background:\(color)'></i></span>\
                    <span>\(Format.rate(rate.spread.median))</span><span>\(index == 0 ? "" : "\(one.ratio(to: rate))×")</span>
                    """
            }
            return """
                <figure class='rates'><figcaption>\(one.subject.escaped)</figcaption>
                <p class='aside'>\((one.tree ?? "").escaped)</p><div class='bars'>\(rows.joined())</div></figure>
                """
        }.joined()
    }
}
