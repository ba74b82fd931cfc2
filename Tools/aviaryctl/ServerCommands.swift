import ArgumentParser
import ControlSocket
import CoreTypes

/// Asks the server that runs on a data directory of this machine.
func ask(_ question: ControlMessage, _ directory: String) async throws -> ControlMessage {
    let answer: ControlMessage
    do throws(ControlClient.NoServer) {
        answer = try await ControlClient.ask(question, in: directory)
    } catch {
        say("aviaryctl: \(directory): no server answers there: \(error.reason); for a stopped one: aviaryctl inspect")
        throw ExitCode.unavailable
    }
    if let failure = answer["failure"] {
        say("aviaryctl: \(failure)")
        throw ExitCode(1)
    }
    return answer
}

/// What a server that runs says of itself.
struct StatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Prints the figures of a server that runs on this machine, as the four-letter word mntr does.",
        discussion: """
            No port is needed: run it as the server's user, or as root.

            Example:
              aviaryctl status /var/lib/aviary | grep -E "server_state|trouble"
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

/// About who leads a cluster.
struct LeaderCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "leader", abstract: "Moves the lead of a cluster.", subcommands: [Move.self])

    struct Move: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "move",
            abstract: "Lets the server of this machine hand the lead to another one, before work on it.",
            discussion: """
                Nothing is lost, and clients stay connected. It is asked of the server that leads; another one refuses.

                Example:
                  aviaryctl leader move /var/lib/aviary --to 3
                """)
        @Argument(help: "The data directory of the server that leads.") var directory: String
        @Option(help: "The number of the server that is to lead; by default the one that has most.") var to: UInt64?

        func run() async throws { try await Self.move(directory, to: to) }

        static func move(_ directory: String, to: UInt64?) async throws {
            var question = ControlMessage(("command", "move-lead"))
            if let to { question = ControlMessage(("command", "move-lead"), ("to", "\(to)")) }
            guard let leader = try await ask(question, directory)["leader"] else {
                return print("it leads no more; nobody else does yet")
            }
            guard to == nil || leader == "\(to ?? 0)" else {
                say("aviaryctl: server \(leader) leads now: \(to ?? 0) was behind; move the lead on from there")
                throw ExitCode(1)
            }
            print("server \(leader) leads now")
        }
    }
}
