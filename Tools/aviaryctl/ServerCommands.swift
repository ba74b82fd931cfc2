import ArgumentParser
import Consensus
import ControlSocket
import CoreTypes
import PosixIO
import ReplicaEngine
import SystemPackage
import ToolOutput

/// Sends a control request to the local server that runs on a data directory. A failure is printed and converted to an
/// exit code.
///
/// - Parameter seconds: how long to repeat a request that is refused only because servers are catching up.
func ask(_ request: ControlMessage, _ directory: String, waiting seconds: UInt32 = 0) async throws -> ControlMessage {
    let deadline = ContinuousClock.now + .seconds(seconds)
    var (answer, retryCount) = (try await send(request, directory), 0)
    while answer["retry"] != nil, ContinuousClock.now < deadline {
        if retryCount % 10 == 0 { printError("waiting: the new voters are catching up; nothing has been changed yet") }
        retryCount += 1
        try await Task.sleep(for: .milliseconds(200))
        answer = try await send(request, directory)
    }
    guard let failure = answer["failure"] else { return answer }
    printError("aviaryctl: \(failure)")
    throw ExitCode(1)
}

private func send(_ request: ControlMessage, _ directory: String) async throws -> ControlMessage {
    do throws(ControlClient.NoServer) {
        return try await ControlClient.ask(request, in: directory)
    } catch {
        throw unavailable(error, in: directory, remedy: "for a stopped server, use aviaryctl inspect")
    }
}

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
        abstract: "Print the metrics of a running local server, as the four-letter word mntr does.",
        discussion: """
            This command needs no port. Run it as the server's user or as root.

            Example:
              aviaryctl status /var/lib/aviary | grep -E "server_state|condition"
            """)
    @Argument(help: "The server's data directory.") var directory: String
    @Flag(help: "Print one JSON object.") var json = false

    func run() async throws {
        let fields = try await ask(ControlMessage(("command", "status")), directory).fields
        if json { return print(jsonObject(fields.map { ($0.name, .text($0.value)) })) }
        let width = (fields.map(\.name.count).max() ?? 0) + 2
        for field in fields {
            print(field.name + String(repeating: " ", count: width - field.name.count) + shown(field.value.utf8))
        }
    }
}

/// Manages the leadership of a cluster.
struct LeaderCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "leader", abstract: "Transfer the leadership of a cluster.", subcommands: [Move.self])

    struct Move: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "move",
            abstract: "Transfer leadership from the local server, for example before maintenance.",
            discussion: """
                No write is lost, and clients stay connected. Run this on the leader; other servers refuse it.

                Example:
                  aviaryctl leader move /var/lib/aviary --to 3
                """)
        @Argument(help: "The data directory of the current leader.") var directory: String
        @Option(help: "The ID of the new leader. (default: the most up-to-date voter)") var to: UInt64?

        func run() async throws { try await Self.move(directory, to: to) }

        static func move(_ directory: String, to: UInt64?) async throws {
            var request = ControlMessage(("command", "move-lead"))
            if let to { request = ControlMessage(("command", "move-lead"), ("to", "\(to)")) }
            guard let leader = try await ask(request, directory)["leader"] else {
                return print("the server has stepped down; no new leader is elected yet")
            }
            guard to == nil || leader == "\(to ?? 0)" else {
                printError(
                    """
                    aviaryctl: server \(leader) is now the leader, because server \(to ?? 0) was behind; repeat the \
                    command on the new leader
                    """)
                throw ExitCode(1)
            }
            print("server \(leader) is now the leader")
        }
    }
}
