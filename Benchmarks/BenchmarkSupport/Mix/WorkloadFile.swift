import Glibc
import TypedText

/// The contents of a workload file: a tree, weighted operations, and the sessions that send them.
package struct WorkloadFile: Sendable, Equatable {
    enum Distribution: String, Sendable, CaseIterable { case uniform, zipf, latest }

    private static let byteCountMax = 1 << 16
    private static let keys =
        ["znodes", "depth", "children", "value-bytes", "distribution", "sessions", "outstanding"]
        + ["watch-percent", "ephemeral"] + Operation.allCases.map { "\($0)" }

    /// The name of a built-in workload, or the path of the file.
    package let name: String
    package let text: String
    // Nil selects the run's default.
    private(set) var znodeCount: Int?
    private(set) var depth: Int?
    private(set) var valueByteCounts: ClosedRange<Int>?
    private(set) var childCount = KeySpace.directoryKeyCount
    private(set) var distribution = Distribution.uniform
    private(set) var sessionCount = 16
    private(set) var outstandingCount = 8
    private(set) var watchPercent = 0
    private(set) var createsEphemerals = false
    /// Invariant: not empty, and every weight is positive.
    private(set) var weights: [Operation: Int] = [:]

    /// Returns the built-in workload of that name, or else reads the file at that path.
    package static func load(_ name: String) throws -> WorkloadFile {
        if let text = BuiltInWorkloads.text(name) { return try WorkloadFile(name: name, text: text) }
        var status = stat()
        if stat(name, &status) == 0, status.st_mode & S_IFMT != S_IFREG || status.st_size > byteCountMax {
            throw BenchmarkError("\(name) is not a workload file: it must be a regular file of at most 64 KiB")
        }
        guard let bytes = TextFile.bytes(name) else { throw BenchmarkError.system("read", name) }
        let text: String
        do { text = try String(typed: bytes) } catch { throw BenchmarkError("\(name): \(error)") }
        return try WorkloadFile(name: name, text: text)
    }

    init(name: String, text: String) throws {
        (self.name, self.text) = (name, text)
        var seen: Set<String> = []
        for (index, line) in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).enumerated() {
            let parts = line.prefix { $0 != "#" }.split(separator: "=", omittingEmptySubsequences: false)
                .map { $0.split(whereSeparator: \.isWhitespace).joined(separator: " ") }
            if parts == [""] { continue }
            do {
                guard parts.count == 2 else { throw BenchmarkError("not a setting; use KEY = VALUE") }
                try set(parts[0], to: parts[1])
                guard seen.insert(parts[0]).inserted else { throw BenchmarkError("\(parts[0]) is set twice") }
            } catch {
                throw BenchmarkError("\(name), line \(index + 1)", error)
            }
        }
        guard !weights.isEmpty else { throw BenchmarkError("\(name) has no operation; add a line such as get = 90") }
        guard weights[.delete, default: 0] <= weights[.create, default: 0] else {
            throw BenchmarkError(
                "\(name): delete must not exceed create, because sessions delete only their own znodes")
        }
    }

    private mutating func set(_ key: String, to value: String) throws {
        func number(_ range: ClosedRange<Int>, _ text: String) throws -> Int {
            guard let number = Int(text), range.contains(number) else {
                throw BenchmarkError("\(key) must be a whole number from \(range.lowerBound) to \(range.upperBound)")
            }
            return number
        }
        switch key {
        case "znodes": znodeCount = try number(1...KeySpace.keyCountMax, value)
        case "depth": depth = try number(3...KeySpace.depthMax, value)
        case "children": childCount = try number(1...100_000, value)
        case "sessions": sessionCount = try number(1...10_000, value)
        case "outstanding": outstandingCount = try number(1...10_000, value)
        case "watch-percent": watchPercent = try number(0...100, value)
        case "value-bytes":
            let ends = try value.split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
                .map { try number(0...250_000, String($0.filter { $0 != " " })) }
            guard let last = ends.last, ends[0] <= last else {
                throw BenchmarkError("value-bytes must start with the smaller size, as in 100-1000")
            }
            valueByteCounts = ends[0]...last
        case "distribution":
            guard let known = Distribution(rawValue: value) else {
                throw BenchmarkError("distribution must be uniform, zipf or latest")
            }
            distribution = known
        case "ephemeral":
            guard let flag = Bool(value) else { throw BenchmarkError("ephemeral must be true or false") }
            createsEphemerals = flag
        default:
            guard let operation = Operation.allCases.first(where: { "\($0)" == key }) else {
                throw BenchmarkError(
                    "unknown key \(key.prefix(40).debugDescription); use \(Self.keys.joined(separator: ", "))")
            }
            let weight = try number(0...1_000_000, value)
            weights[operation] = weight > 0 ? weight : nil
        }
    }

    var runsOnEtcd: Bool {
        Set(weights.keys).isSubset(of: [.get, .set, .create]) && watchPercent == 0 && !createsEphemerals
    }
}
