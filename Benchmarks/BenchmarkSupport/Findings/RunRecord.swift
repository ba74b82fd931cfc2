import CoreTypes
import FoundationEssentials

/// One run of one command, stored as one line of a history file.
package struct RunRecord: Codable, Sendable {
    /// The command and the arguments that distinguish its variants, such as `scale znodes`.
    package var title: String
    package var label: String?
    package var time = Date().ISO8601Format()
    package var arguments = Array(CommandLine.arguments.dropFirst())
    package var machine: [String]
    package var findings: Findings

    package init(title: String, label: String?, machine: [String], findings: Findings) {
        self.title = title
        self.label = label
        self.machine = machine
        self.findings = findings
    }

    init?(line: Substring) {
        guard let run = try? JSONDecoder().decode(RunRecord.self, from: Data(line.utf8)) else { return nil }
        self = run
    }

    /// Reads the runs of a history file, oldest first.
    package static func read(_ path: String) throws -> [RunRecord] {
        guard let text = TextFile.read(path) else { throw BenchmarkError.system("read", path) }
        let lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        return try lines.enumerated().filter { !$1.isEmpty }.map { index, line in
            guard let run = RunRecord(line: line) else {
                throw BenchmarkError(
                    "\(path), line \(index + 1): not a valid run record; use a file written by --history")
            }
            return run
        }
    }

    /// Checks that `path` is a writable history file, creating it if necessary, so that a long run does not fail at the
    /// end.
    package static func prepare(_ path: String) throws {
        try TextFile.write("", to: path, isAppended: true, mode: 0o666)
        _ = try read(path)
    }

    package func append(to path: String) throws {
        try TextFile.write(
            JSONValue(encoding: self, isOneLine: true).formatted(.indented) + "\n", to: path, isAppended: true)
    }
}
