/// A bound on a named result, such as `write1<=1.3`.
package struct Bound: Sendable, CustomStringConvertible {
    package let description: String
    package let name: String
    package let isMinimum: Bool
    package let value: Double

    /// - Parameter names: the valid result names.
    package init(parsing text: String, names: [String]) throws {
        let compact = text.filter { $0 != " " }
        let sign = compact.firstIndex { $0 == "<" || $0 == ">" } ?? compact.endIndex
        let rest = compact[sign...]
        guard names.contains(String(compact[..<sign])), rest.dropFirst().first == "=",
            let value = Double(rest.dropFirst(2))
        else {
            throw BenchmarkError(
                "'\(text)' is not a bound: use NAME>=NUMBER or NAME<=NUMBER, where NAME is one of"
                    + " \(names.joined(separator: ", "))")
        }
        name = String(compact[..<sign])
        isMinimum = rest.first == ">"
        self.value = value
        description = text
    }

    /// Returns true if `figure` satisfies the bound.
    package func holds(_ figure: Double) -> Bool { isMinimum ? figure >= value : figure <= value }
}
