/// A bound on a named result, such as `write1<=1.3`.
package struct Bound: Sendable, CustomStringConvertible {
    package let description: String
    package let name: String
    package let limit: Goal.Limit

    /// - Parameter names: the valid result names.
    package init(parsing text: String, names: [String]) throws {
        guard let parsed = Goal.Limit.parse(text), names.contains(parsed.name) else {
            throw BenchmarkError(
                "'\(text)' is not a bound: use NAME>=NUMBER or NAME<=NUMBER, where NAME is one of"
                    + " \(names.joined(separator: ", "))")
        }
        (name, limit) = parsed
        description = text
    }
}
