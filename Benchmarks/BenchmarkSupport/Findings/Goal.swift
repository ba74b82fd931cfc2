/// A measured result and the bound that it should meet.
package struct Goal: Codable, Sendable {
    package let name: String
    /// Nil if the result could not be measured, in which case the goal is missed.
    package let measured: Spread?
    package let isMinimum: Bool
    package let bound: Double
    package let holds: Bool
    /// The same result for a minimal program that does only the unavoidable work, if there is one.
    package var bare: Spread?

    package enum Limit {
        case atLeast(Double)
        case atMost(Double)
    }

    package init(_ name: String, _ measured: Spread?, _ limit: Limit, bare: Spread? = nil) {
        self.name = name
        self.bare = bare
        self.measured = measured
        switch limit {
        case .atLeast(let value):
            (isMinimum, bound, holds) = (true, value, measured.map { $0.median >= value } ?? false)
        case .atMost(let value):
            (isMinimum, bound, holds) = (false, value, measured.map { $0.median <= value } ?? false)
        }
    }

    var verdict: String {
        if holds { return "met" }
        guard measured != nil, let bare = bare?.median, isMinimum ? bare < bound : bare > bound else {
            return "MISSED"
        }
        return "MISSED, also by baseline"
    }

    private var measuredText: String { measured.map { Format.ratio($0.median) } ?? "not measured" }
    private var boundText: String { "\(isMinimum ? ">=" : "<=") \(Format.ratio(bound))" }

    package var line: String { "\(name): \(measuredText), goal \(boundText): \(verdict)" }

    static func table(_ goals: [Goal]) -> TextTable {
        let hasBare = goals.contains { $0.bare != nil }
        var table = TextTable(["result", "measured", "range", "goal"] + (hasBare ? ["baseline"] : []) + ["verdict"])
        for goal in goals {
            let range = goal.measured.flatMap {
                $0.lowest == $0.highest ? nil : "\(Format.ratio($0.lowest)) .. \(Format.ratio($0.highest))"
            }
            let bare = hasBare ? [goal.bare.map { Format.ratio($0.median) } ?? "-"] : []
            table.add([goal.name, goal.measuredText, range ?? "-", goal.boundText] + bare + [goal.verdict])
        }
        return table
    }
}
