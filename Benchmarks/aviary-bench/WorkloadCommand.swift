import ArgumentParser
import BenchmarkSupport
import CoreTypes

/// Prints workload files.
struct WorkloadCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "workload",
        abstract: "List the built-in workload files, or print one as a template for your own.",
        discussion: """
            A workload file has lines of KEY = VALUE, and comments that start with #. Its name must end in .workload.

            Keys and their defaults:
              get, exists, list, set, multi, create, delete
                             the weight of each operation (0)
              znodes         the size of the tree (--keys)
              depth          components per path, at least 3 (--depth)
              children       znodes per directory (1000)
              value-bytes    a size, or a range such as 16-256 (--value-bytes)
              distribution   uniform, zipf or latest (uniform)
              sessions       the number of connections (16)
              outstanding    requests in flight per session (8)
              watch-percent  the share of reads that set a watch (0)
              ephemeral      whether creates are ephemeral (false)

            Example:
              aviary-bench workload clickhouse > mine.workload
              aviary-bench cluster --workloads mine.workload
            """)

    @Argument(help: "The name of a built-in workload. (default: list them)")
    var name: String?
    @Flag(help: "Print one JSON object that maps names to texts.")
    var json = false

    func validate() throws {
        guard let name, !BuiltInWorkloads.names.contains(name) else { return }
        throw ValidationError(
            "'\(name)' is not a built-in workload; use \(BuiltInWorkloads.names.joined(separator: ", "))")
    }

    func run() throws {
        let files = try (name.map { [$0] } ?? BuiltInWorkloads.names).map(WorkloadFile.load)
        if json { return print(JSONValue.object(files.map { ($0.name, .text($0.text)) }).formatted(.indented)) }
        for file in files { print(name == nil ? "\(file.name)  \(file.text.prefix { !$0.isNewline })" : file.text) }
    }
}
