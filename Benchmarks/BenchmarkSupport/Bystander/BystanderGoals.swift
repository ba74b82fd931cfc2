/// Compares a quiet client's waits with those of an idle server, an earlier build and ZooKeeper. A goal is omitted if
/// the run lacks the rows that it needs.
struct BystanderGoals {
    private let name: String
    private let earlier: String?
    private let zookeepers: [String]

    /// The first aviaryd is measured against the second. Returns nil if there is none.
    init?(_ recipes: [ServerRecipe]) {
        let own = recipes.filter(\.isAviary).map(\.name)
        guard let name = own.first else { return nil }
        (self.name, earlier) = (name, own.dropFirst().first)
        zookeepers = recipes.filter { !$0.isAviary }.map(\.name)
    }

    func evaluate(_ row: BystanderRow, at place: BystanderPlace, _ findings: inout Findings) {
        let (subject, idle) = ("\(place.rawValue), \(row.rawValue)", "\(place.rawValue), nothing")
        func compare(_ figure: String, with reference: String, _ divisors: [Double], atMost limit: Double) {
            let own = findings.rounds(subject, name, figure)
            guard !own.isEmpty, divisors.count == own.count else { return }
            findings.evaluate("\(subject), \(name): \(figure) / \(reference)", of: own, to: divisors, .atMost(limit))
        }
        func before(_ figure: String) -> [Double] { earlier.map { findings.rounds(subject, $0, figure) } ?? [] }
        guard row != .nothing else { return }
        guard row != .saturate else {
            for figure in ["p99 get", "p99 set"] {
                compare(figure, with: "idle", findings.rounds(idle, name, figure), atMost: 3)
            }
            return
        }
        for figure in ["longest get", "longest set"] {
            let allowed = zip(findings.rounds(idle, name, figure), before(figure)).map { max(10 * $0, $1 / 20) }
            compare(figure, with: "max(10 x idle, \(earlier ?? "") / 20)", allowed, atMost: 1)
            for other in zookeepers { compare(figure, with: other, findings.rounds(subject, other, figure), atMost: 1) }
        }
        compare("duration", with: earlier ?? "", before("duration"), atMost: 1.5)
    }
}
