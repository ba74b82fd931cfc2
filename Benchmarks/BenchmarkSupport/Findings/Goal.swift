/// A figure beside the bound that it should keep.
package struct Goal: Codable, Sendable {
    package let name: String
    /// nil when it could not be measured, which keeps no bound.
    package let measured: Spread?
    package let isMinimum: Bool
    package let bound: Double
    package let holds: Bool

    package enum Limit {
        case atLeast(Double)
        case atMost(Double)
    }

    package init(_ name: String, _ measured: Spread?, _ limit: Limit) {
        self.name = name
        self.measured = measured
        switch limit {
        case .atLeast(let value):
            (isMinimum, bound, holds) = (true, value, measured.map { $0.median >= value } ?? false)
        case .atMost(let value):
            (isMinimum, bound, holds) = (false, value, measured.map { $0.median <= value } ?? false)
        }
    }

    static func table(_ goals: [Goal]) -> TextTable {
        var table = TextTable(["what", "measured", "in the rounds", "goal", "verdict"])
        for goal in goals {
            let range = goal.measured.flatMap {
                $0.lowest == $0.highest ? nil : "\(Figures.ratio($0.lowest)) .. \(Figures.ratio($0.highest))"
            }
            table.add([
                goal.name, goal.measured.map { Figures.ratio($0.median) } ?? "not measured", range ?? "-",
                "\(goal.isMinimum ? ">=" : "<=") \(Figures.ratio(goal.bound))", goal.holds ? "kept" : "NOT KEPT",
            ])
        }
        return table
    }
}
