import ArgumentParser
import ControlSocket
import CoreTypes
import Glibc
import ReplicaEngine
import ToolOutput

/// Shows and changes the membership of a running cluster.
struct ClusterCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster", abstract: "Show and reconfigure the servers of a running cluster.",
        discussion: """
            These commands reach a server on this machine through its data directory. Run them as that server's \
            user or as root. A change prints its plan, asks for confirmation on a terminal, and returns when it \
            is complete.

            Before adding a server, start it with an empty data directory and a configuration that lists the \
            existing servers and itself. It catches up as a guest (a non-member), and serves no clients until it \
            is added.

            Examples:
              aviaryctl cluster status /var/lib/aviary
              aviaryctl cluster add /var/lib/aviary '4=zk4:2888;2181'
              aviaryctl cluster replace /var/lib/aviary 2 '5=zk5:2888;2181'
              aviaryctl cluster remove /var/lib/aviary 3 --dry-run
              aviaryctl cluster set /var/lib/aviary group.east=1:4 leaders=east
            """,
        subcommands: [
            Status.self, Add.self, Remove.self, Replace.self, Promote.self, Demote.self, Policy.self, Leader.self,
            DiscardTornWritesCommand.self,
        ])

    private static let serverHelp: ArgumentHelp = "N=host:peerPort[:observer][;clientPort]"

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Print each server's role and health, and any pending reconfiguration.",
            discussion: """
                Roles: a learner becomes a voter when it has caught up; a leaving server still votes; a guest is \
                connected but is not a member. Health: current (up to date with the leader), behind, or away \
                (unreachable). The health conditions at the end are those of the local server.

                Exits with 69 if the cluster cannot accept writes, for example without a quorum.
                """)
        @Argument(help: "The data directory of a running server.") var directory: String
        @Flag(help: "Print one JSON object.") var json = false

        func run() async throws {
            let view = try await ClusterView(directory)
            print(json ? jsonObject(view.members) : view.text)
            if view.outage != nil { throw ExitCode.unavailable }
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Add servers, or change the address of an existing server ID.")
        @OptionGroup var change: ChangeOptions
        @Argument(help: serverHelp) var servers: [String]

        func run() async throws { try await change.make(joining: servers) }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Remove servers. When the command succeeds, you can stop and erase them.")
        @OptionGroup var change: ChangeOptions
        @Argument(help: "The IDs of the servers.") var numbers: [UInt64]

        func run() async throws { try await change.make(leaving: numbers) }
    }

    struct Replace: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Replace one server with a new one.")
        @OptionGroup var change: ChangeOptions
        @Argument(help: "The ID of the server to remove.") var number: UInt64
        @Argument(help: serverHelp) var server: String

        func validate() throws {
            guard server.hasPrefix("\(number)=") || server.hasPrefix("server.\(number)=") else { return }
            throw ValidationError(
                """
                the new server needs its own ID; to reuse the ID, stop the old server and change its address \
                with \"cluster add\"
                """)
        }

        func run() async throws { try await change.make(joining: [server], leaving: [number]) }
    }

    struct Promote: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Turn observers into voters.")
        @OptionGroup var change: ChangeOptions
        @Argument(help: "The IDs of the observers.") var numbers: [UInt64]

        func run() async throws { try await change.make(numbers, observers: false) }
    }

    struct Demote: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Turn voters into observers. Their clients stay connected.")
        @OptionGroup var change: ChangeOptions
        @Argument(help: "The IDs of the voters.") var numbers: [UInt64]

        func run() async throws { try await change.make(numbers, observers: true) }
    }

    struct Policy: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Set leader placement and read leases.",
            discussion: """
                  group.NAME=1:2         define a group of servers
                  leaders=NAME:3         the preferred leaders, most preferred first
                  neverLead=5            the servers that must never be leader
                  leaseMilliseconds=250  serve linearizable reads without contacting the leader

                An empty value clears a setting.
                """)
        @OptionGroup var change: ChangeOptions
        @Argument(help: "KEY=VALUE") var settings: [String]

        func run() async throws {
            let lines = settings.map { $0.hasPrefix("aviary.") ? $0 : "aviary." + $0 }
            for line in lines where !line.contains("=") || !ClusterPolicy.knows(String(line.prefix { $0 != "=" })) {
                throw ValidationError(
                    """
                    unknown setting \(shown(line.utf8)); expected group.NAME=, leaders=, neverLead= or \
                    leaseMilliseconds=
                    """)
            }
            try await change.make(joining: lines)
        }
    }

    struct Leader: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Print the leader's ID, or transfer leadership with --to.")
        @Argument(help: "The data directory of a running server.") var directory: String
        @Option(help: "The ID of the new leader. Run the command on the current leader.") var to: UInt64?

        func run() async throws {
            let leader = try await ClusterView(directory).leader
            if let to, to != leader { return try await LeaderCommand.Move.move(directory, to: to) }
            guard let leader else {
                printError("aviaryctl: this server knows of no leader")
                throw ExitCode.unavailable
            }
            print(leader)
        }
    }
}

/// The options and workflow that all reconfiguration commands share.
struct ChangeOptions: ParsableArguments {
    @Argument(help: "The data directory of a running server.") var directory: String
    @Flag(help: "Print the plan and change nothing.") var dryRun = false
    @Flag(name: .shortAndLong, help: "Do not ask for confirmation.") var yes = false
    @Flag(
        help:
            """
            Proceed even if the new voters are not a healthy quorum. Removed servers serve no clients, but must \
            keep running until the new voters form one.
            """
    )
    var riskOutage = false
    @Option(help: "Seconds to wait for servers to catch up, and again for the change to complete; 0 returns at once.")
    var wait: UInt32 = 600
    @Flag(help: "Print one JSON object with the steps and the resulting cluster.") var json = false

    func make(_ numbers: [UInt64], observers: Bool) async throws {
        var entries = try await ClusterView(directory).entries(numbers)
        for index in entries.indices { entries[index].member.isObserver = observers }
        try await make(joining: entries.map(\.text))
    }

    func make(joining: [String] = [], leaving: [UInt64] = []) async throws {
        var view = try await ClusterView(directory)
        _ = try view.entries(leaving)
        var fields = [("command", "change-cluster")] + joining.map { ("joining", $0) }
        fields += leaving.map { ("leaving", "\($0)") }
        if riskOutage { fields.append(("risk", "outage")) }
        let plan = try await ask(ControlMessage(fields), directory, waiting: dryRun ? 0 : wait)
        let steps = plan.values("step")
        for step in steps { if json { printError(step) } else { print(step) } }
        if !dryRun {
            if !yes, isatty(STDIN_FILENO) == 1 { try confirm() }
            _ = try await ask(ControlMessage(fields + [("version", plan["version"] ?? "0")]), directory, waiting: wait)
            view = try await completion()
        }
        if json { return print(jsonObject([("steps", .list(steps.map { .text($0) }))] + view.members)) }
        print(dryRun ? "nothing was changed" : "\n" + view.text)
    }

    private func completion() async throws -> ClusterView {
        let begun = ContinuousClock.now
        var told = begun
        while true {
            let view = try await ClusterView(directory)
            guard let awaited = view.awaited, wait > 0 else { return view }
            guard ContinuousClock.now - begun < .seconds(wait) else {
                printError(
                    """
                    aviaryctl: the reconfiguration is not complete yet: \(awaited); it continues in the \
                    background, so do not stop any server until it completes
                    """
                )
                throw ExitCode.unavailable
            }
            if ContinuousClock.now - told >= .seconds(2) {
                told = .now
                printError("waiting: \(awaited)")
            }
            try await Task.sleep(for: .milliseconds(50))
        }
    }
}

/// Asks the operator for confirmation, and throws unless the answer is yes.
func confirm() throws {
    printError("Continue? [y/N]")
    if ["y", "yes"].contains(readLine()?.lowercased()) { return }
    printError("aviaryctl: nothing was changed")
    throw ExitCode(1)
}

/// The state of a cluster, as one of its servers reports it.
private struct ClusterView {
    private let answer: ControlMessage
    /// One row per server: ID, role, health and address.
    private let rows: [[String]]

    init(_ directory: String) async throws {
        answer = try await ask(ControlMessage(("command", "cluster")), directory)
        rows = answer.values("server").map { $0.split(separator: " ", maxSplits: 3).map(String.init) }.filter {
            $0.count == 4
        }
    }

    var leader: UInt64? { answer["leader"].flatMap { UInt64($0) } }
    var outage: String? { answer["outage"] }
    /// Why the reporting server is not ready, even if the rest of the cluster is.
    private var notReady: String? { answer["not_ready"] }
    var awaited: String? { answer["waiting"] }
    private var version: UInt64 { answer["version"].flatMap { UInt64($0) } ?? 0 }

    /// The reporting server's health conditions. Servers up to release 0.3 send none.
    private var conditions: [(name: String, severity: String, since: String, cause: String, remedy: String)] {
        zip(answer.values("condition"), zip(answer.values("cause"), answer.values("remedy"))).compactMap { head, text in
            let words = head.split(separator: " ").map(String.init)
            guard words.count >= 3 else { return nil }
            return (words[0], words[1], words[2], text.0, text.1)
        }
    }

    /// Returns the entries for the given IDs. An unlisted ID is probably a typo, so it is an error.
    func entries(_ numbers: [UInt64]) throws -> [ServerEntry] {
        let listed = rows.compactMap { try? ServerEntry(number: $0[0], value: $0[3], file: "", line: 1) }
        return try numbers.map { number in
            if let entry = listed.first(where: { $0.member.id.rawValue == number }) { return entry }
            printError("aviaryctl: there is no server \(number): the servers are \(listed.map(\.member.id).listed)")
            throw ExitCode(1)
        }
    }

    var text: String {
        var lines = ["server list version \(String(version, radix: 16)), reported by server \(answer["own"] ?? "?")"]
        for var row in [["server", "role", "health", "address"]] + rows {
            if row[0] == answer["leader"], row[1] == "voter" { row[1] = "leader" }
            lines.append(
                row.dropLast().map { $0 + String(repeating: " ", count: max(10 - $0.count, 1)) }.joined() + row[3])
        }
        lines += answer.values("policy")
        if leader == nil { lines.append("no leader") }
        if let outage {
            lines.append("unavailable: \(outage)")
        } else if let awaited {
            lines.append("waiting: \(awaited)")
        }
        if outage == nil, let notReady { lines.append("not ready: \(notReady)") }
        for condition in conditions {
            let text = "\(condition.cause); \(condition.remedy)"
            let detail = text == (outage ?? notReady) ? "" : ": \(text)"
            lines.append("condition \(condition.name), \(condition.severity) since \(condition.since)\(detail)")
        }
        return lines.map { shown($0.utf8) }.joined(separator: "\n")
    }

    var members: [(name: String, value: JSONValue)] {
        let servers: [JSONValue] = rows.map { row in
            .object([
                ("number", .number(UInt64(row[0]) ?? 0)), ("role", .text(row[1])), ("health", .text(row[2])),
                ("address", row[3] == "-" ? .none : .text(row[3])),
            ])
        }
        let conditions: [JSONValue] = conditions.map { condition in
            .object([
                ("name", .text(condition.name)), ("severity", .text(condition.severity)),
                ("since", .text(condition.since)), ("cause", .text(condition.cause)),
                ("remedy", .text(condition.remedy)),
            ])
        }
        return [
            ("version", .number(version)), ("leader", leader.map { .number($0) } ?? JSONValue.none),
            ("waiting", awaited.map { .text($0) } ?? JSONValue.none), ("servers", .list(servers)),
            ("outage", outage.map { .text($0) } ?? JSONValue.none),
            ("not_ready", notReady.map { .text($0) } ?? JSONValue.none),
            ("policy", .list(answer.values("policy").map { .text($0) })), ("conditions", .list(conditions)),
        ]
    }
}
