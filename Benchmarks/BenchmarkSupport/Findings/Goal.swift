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

    package enum Limit: Sendable {
        case atLeast(Double)
        case atMost(Double)

        /// Splits text such as `rate >= 3` into a name and a limit. Returns nil if the text has no valid limit.
        static func parse(_ text: some StringProtocol) -> (name: String, limit: Limit)? {
            let compact = String(text).filter { $0 != " " }
            let name = compact.prefix { $0 != "<" && $0 != ">" }
            let rest = compact[name.endIndex...]
            guard rest.dropFirst().first == "=", let value = Double(rest.dropFirst(2)) else { return nil }
            return (String(name), rest.first == ">" ? .atLeast(value) : .atMost(value))
        }

        package func holds(_ figure: Double) -> Bool {
            switch self {
            case .atLeast(let value): figure >= value
            case .atMost(let value): figure <= value
            }
        }
    }

    package init(_ name: String, _ measured: Spread?, _ limit: Limit, bare: Spread? = nil) {
        self.name = name
        self.bare = bare
        self.measured = measured
        holds = measured.map { limit.holds($0.median) } ?? false
        switch limit {
        case .atLeast(let value): (isMinimum, bound) = (true, value)
        case .atMost(let value): (isMinimum, bound) = (false, value)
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
            let range = goal.measured.flatMap { $0.lowest == $0.highest ? nil : $0.range(Format.ratio) }
            let bare = hasBare ? [goal.bare.map { Format.ratio($0.median) } ?? "-"] : []
            table.add([goal.name, goal.measuredText, range ?? "-", goal.boundText] + bare + [goal.verdict])
        }
        return table
    }
}
