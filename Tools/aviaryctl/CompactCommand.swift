import ArgumentParser
import ControlSocket
import CoreTypes
import ToolOutput

/// Asks a running server to compact its store.
struct CompactCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compact",
        abstract: "Return the free space in a running server's store to the file system.",
        discussion: """
            The server copies its store into a new file while it keeps serving, so the disk needs room for that copy. \
            It does the same by itself when about half of the file is free. Interrupting this command does not stop \
            the compaction. Run it as the server's user or as root.

            Example:
              aviaryctl compact /var/lib/aviary
            """)
    @Argument(help: "The server's data directory.") var directory: String
    @Flag(help: "Print one JSON object: before_bytes, after_bytes.") var json = false

    func run() async throws {
        let waiting = Task { try await reportElapsedTime("the server is compacting its store") }
        defer { waiting.cancel() }
        let answer = try await ask(ControlMessage(("command", "compact")), directory)
        let (before, after) = (
            answer["before"].flatMap { UInt64($0) } ?? 0, answer["after"].flatMap { UInt64($0) } ?? 0
        )
        guard json else { return print("compacted the store from \(before) to \(after) bytes") }
        print(jsonObject([("before_bytes", .number(before)), ("after_bytes", .number(after))]))
    }
}
