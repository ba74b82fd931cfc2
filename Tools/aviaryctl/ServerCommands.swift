import ArgumentParser
import ConfigurationParser
import Consensus
import ControlSocket
import CoreTypes
import PosixIO
import ReplicaEngine
import SystemPackage
import ToolOutput

/// Prints why no server has responded. A server opens its control socket only after its cluster has bootstrapped.
func unavailable(_ error: ControlClient.NoServer, in directory: String, remedy: String) -> ExitCode {
    let awaitsBootstrap =
        switch try? DataDirectory.state(in: FilePath(directory), RealFileSystem()) {
        case .awaitingBootstrap: true
        case .restored(let identity, .some): identity.replica != .none
        default: false
        }
    var remedy = remedy
    if awaitsBootstrap {
        remedy = """
            this server has not joined a cluster yet; start it and all other configured servers, and see its log for \
            the missing ones
            """
    }
    printError("aviaryctl: \(directory): no server is responding: \(error.reason); \(remedy)")
    return .unavailable
}

/// Prints every two seconds how long the server has been working on a request, until the task is cancelled.
func reportElapsedTime(_ work: String) async throws {
    let start = ContinuousClock.now
    while true {
        try await Task.sleep(for: .seconds(2))
        printError("\(work): \((ContinuousClock.now - start).components.seconds) s")
    }
}

/// Prints the metrics of a running server.
struct StatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Print the metrics of a running server, as the four-letter word mntr does.",
        discussion: """
            \(ServerTarget.discussion)

            Example:
              aviaryctl status /var/lib/aviary | grep -E "server_state|condition"
            """)
    @OptionGroup var target: ServerTarget
    @Flag(help: "Print one JSON object.") var json = false

    func run() async throws {
        let fields = try await target.connect().ask(ControlMessage(("command", "status"))).fields
        if json { return print(jsonObject(fields.map { ($0.name, .text($0.value)) })) }
        let width = (fields.map(\.name.count).max() ?? 0) + 2
        for field in fields {
            print(field.name + String(repeating: " ", count: width - field.name.count) + shown(field.value.utf8))
        }
    }
}

struct ReloadCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reload",
        abstract: "Apply changed rate limits, connection limits and peer secrets without a restart.",
        discussion: """
            The server reads its configuration and its secret files again. If any is invalid, nothing changes. All \
            other settings need a restart, and the command lists those that have changed.

            \(ServerTarget.discussion)

            Example:
              aviaryctl reload /var/lib/aviary
            """)
    @OptionGroup var target: ServerTarget
    @Flag(help: "Print one JSON object: changed, needs_restart.") var json = false
    @Option(help: ArgumentHelp("Find the data directory in this configuration file.", valueName: "zoo.cfg"))
    var config: String?

    func run() async throws {
        var target = target
        if let config {
            guard target.directory == nil else { throw ValidationError("give either a data directory or --config") }
            guard let bytes = try? InputFile.bytes(of: config),
                let directory = try ConfigurationFile(unvalidated: bytes, file: config, properties: []).dataDirectory
            else { throw ValidationError("--config: \(config) cannot be read, or has no dataDir") }
            target.directory = directory
        }
        let answer = try await target.connect().ask(ControlMessage(("command", "reload")))
        let pending = answer.values("restart").map { shown($0.utf8) }
        for warning in answer.values("warning") { printError("warning: \(shown(warning.utf8))") }
        let changed = answer.values("changed").map { shown($0.utf8) }
        if json {
            return print(
                jsonObject([
                    ("changed", .list(changed.map { .text($0) })), ("needs_restart", .list(pending.map { .text($0) })),
                ]))
        }
        let summary =
            changed.isEmpty ? "no limit or peer secret has changed" : "applied \(changed.joined(separator: ", "))"
        print(summary)
        if !pending.isEmpty { print("these changes need a restart: \(pending.joined(separator: ", "))") }
    }
}
