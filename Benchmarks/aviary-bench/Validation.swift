import ArgumentParser
import BenchmarkSupport

/// Makes what `body` throws a mistake of the command line, with its exit code.
func validating<Value>(_ body: () throws -> Value) throws {
    do { _ = try body() } catch let error as BenchmarkError { throw ValidationError(error.description) }
}

func check<Value: Comparable>(_ value: Value, in range: ClosedRange<Value>, _ option: String) throws {
    guard range.contains(value) else {
        throw ValidationError("\(option) is \(range.lowerBound) to \(range.upperBound), not \(value)")
    }
}

/// Different whole numbers, separated by commas.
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
