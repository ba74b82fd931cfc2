import ArgumentParser
import BenchmarkSupport

/// Converts a `BenchmarkError` thrown by `body` into a usage error, which exits with 64.
func validating<Value>(_ body: () throws -> Value) throws {
    do { _ = try body() } catch let error as BenchmarkError { throw ValidationError(error.description) }
}

func check<Value: Comparable>(_ value: Value, in range: ClosedRange<Value>, _ option: String) throws {
    guard range.contains(value) else {
        throw ValidationError("\(option) must be between \(range.lowerBound) and \(range.upperBound), not \(value)")
    }
}

/// Parses a list of names, such as the value of `--rows`. Nil selects all.
func parseRows<Row: CaseIterable & Hashable & RawRepresentable<String>>(_ rows: String?, option: String = "--rows")
    throws -> [Row]
{
    guard let words = rows?.split(separator: ",", omittingEmptySubsequences: false) else { return Array(Row.allCases) }
    let chosen = words.compactMap { Row(rawValue: String($0)) }
    guard Set(chosen).count == words.count else {
        let names = Row.allCases.map(\.rawValue).joined(separator: ", ")
        throw ValidationError("\(option) must list some of \(names), without duplicates")
    }
    return chosen
}

/// A comma-separated list of distinct integers.
struct NumberList: ExpressibleByArgument {
    let values: [Int]

    init(_ values: Int...) { self.values = values }

    init?(argument: String) {
        let words = argument.split(separator: ",", omittingEmptySubsequences: false)
        values = words.compactMap { Int($0) }
        guard Set(values).count == words.count else { return nil }
    }

    var defaultValueDescription: String { values.map { "\($0)" }.joined(separator: ",") }
}
