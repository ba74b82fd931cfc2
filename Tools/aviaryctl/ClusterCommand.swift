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
            \(ServerTarget.discussion)

            A change prints its plan, asks for confirmation on a terminal, and returns when it is complete.

            Before adding a server, start it with an empty data directory and a configuration that lists the \
            existing servers and itself. It catches up as a guest (a non-member), and serves no clients until it \
            is added.

            Examples:
              aviaryctl cluster status /var/lib/aviary
              aviaryctl cluster status --server zk1:2181,zk2:2181 --login admin.txt
              aviaryctl cluster add /var/lib/aviary '4=zk4:2888;2181'
              aviaryctl cluster replace /var/lib/aviary 2 '5=zk5:2888;2181'
              aviaryctl cluster remove /var/lib/aviary 3 --dry-run
              aviaryctl cluster set /var/lib/aviary group.east=1:4 leaders=east
            """,
        subcommands: [
            Status.self, HealthCommand.self, OKToStopCommand.self, Add.self, Remove.self, Replace.self, Promote.self,
            Demote.self, Policy.self, Leader.self,
            DiscardTornWritesCommand.self, FinalizeCommand.self, DrainCommand.self, RebalanceCommand.self,
        ])

    private static let serverHelp: ArgumentHelp = "N=host:peerPort[:observer][;clientPort]"

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Print each server's role, health and release, and any pending upgrade or reconfiguration.",
            discussion: """
                Roles: a learner becomes a voter when it has caught up; a leaving server still votes; a guest is \
                connected but is not a member. Health: current (up to date with the leader), behind, or away \
                (unreachable). The lag is in slots. The links and health conditions at the end are those of the reporting server.

                Exits with 69 if the cluster cannot accept writes, for example without a quorum. Scripts should use "cluster health".
                """)
        @OptionGroup var target: ServerTarget
        @Flag(help: "Print one JSON object.") var json = false

        func run() async throws {
            let view = try await ClusterView(target.connect(anyOfList: true))
            print(json ? jsonObject(view.members) : view.text)
            if view.outage != nil { throw ExitCode.unavailable }
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Add servers, or change the address of an existing server ID.")
        @OptionGroup var change: ChangeOptions
        @Argument(help: serverHelp) var servers: [String] = []

        func run() async throws { try await change.make(joining: change.operands(servers)) }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Remove servers. When the command succeeds, you can stop and erase them.")
        @OptionGroup var change: ChangeOptions
        @Argument(help: "The IDs of the servers.") var numbers: [String] = []

        func run() async throws { try await change.make(leaving: change.ids(numbers)) }
    }

    struct Replace: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Replace one server with a new one.")
        @OptionGroup var change: ChangeOptions
        @Argument(
            help: "The ID of the server to remove, then the new server as N=host:peerPort[:observer][;clientPort].")
        var servers: [String] = []

        func run() async throws {
            let operands = try change.operands(servers)
            guard operands.count == 2, let number = UInt64(operands[0]) else {
                throw ValidationError("give the ID of the server to remove, then the new server")
            }
            guard !operands[1].hasPrefix("\(number)="), !operands[1].hasPrefix("server.\(number)=") else {
                throw ValidationError(
                    """
                    the new server needs its own ID; to reuse the ID, stop the old server and change its address \
                    with \"cluster add\"
                    """)
            }
            try await change.make(joining: [operands[1]], leaving: [number])
        }
    }

    struct Promote: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Turn observers into voters.")
        @OptionGroup var change: ChangeOptions
        @Argument(help: "The IDs of the observers.") var numbers: [String] = []

        func run() async throws { try await change.make(change.ids(numbers), observers: false) }
    }

    struct Demote: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Turn voters into observers. Their clients stay connected.")
        @OptionGroup var change: ChangeOptions
        @Argument(help: "The IDs of the voters.") var numbers: [String] = []

        func run() async throws { try await change.make(change.ids(numbers), observers: true) }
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
        @Argument(help: "KEY=VALUE") var settings: [String] = []

        func run() async throws {
            let lines = try change.operands(settings).map { $0.hasPrefix("aviary.") ? $0 : "aviary." + $0 }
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
            abstract: "Print the leader's ID, or transfer leadership with --to.",
            discussion: """
                A transfer loses no write. Clients stay connected unless the election takes a third of their session \
                timeout.
                """)
        @OptionGroup var target: ServerTarget
        @Option(help: "The ID of the new leader. Run the command on the current leader.") var to: UInt64?

        func run() async throws {
            let link = try await target.connect(anyOfList: to == nil)
            let leader = try await ClusterView(link).leader
            if let to, to != leader { return try await transfer(link, to: to) }
            guard let leader else {
                printError("aviaryctl: this server knows of no leader")
                throw ExitCode.unavailable
            }
            print(leader)
        }

        private func transfer(_ link: ServerLink, to: UInt64) async throws {
            let request = ControlMessage(("command", "move-lead"), ("to", "\(to)"))
            guard let leader = try await link.ask(request)["leader"] else {
                return print("the server has stepped down; no new leader is elected yet")
            }
            guard leader == "\(to)" else {
                printError(
                    """
                    aviaryctl: server \(leader) is now the leader, because server \(to) was behind; repeat the \
                    command on the new leader
                    """)
                throw ExitCode(1)
            }
            print("server \(leader) is now the leader")
        }
    }
}

/// The options and workflow that all reconfiguration commands share.
struct ChangeOptions: ParsableArguments {
    @OptionGroup var target: ServerTarget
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

    /// The arguments after the data directory. With `--server`, the parser has taken the first one for the directory.
    func operands(_ rest: [String]) throws -> [String] {
        let first = isRemote ? target.directory : nil
        guard first?.contains("/") != true else {
            throw ValidationError("a data directory cannot be used with --server; give only one of them")
        }
        guard first != nil || !rest.isEmpty else {
            throw ValidationError("give a data directory or --server, and the servers or settings to change")
        }
        return [first].compactMap { $0 } + rest
    }

    func ids(_ rest: [String]) throws -> [UInt64] {
        try operands(rest).map { text in
            guard let id = UInt64(text) else { throw ValidationError("\(shown(text.utf8)) is not a server ID") }
            return id
        }
    }

    /// A data directory overrides `AVIARY_SERVER`.
    private var isRemote: Bool {
        let hasDirectory = target.directory.map { $0.contains("/") || access($0 + "/identity", F_OK) == 0 } ?? false
        return (hasDirectory ? target.server.givenServers : target.server.namedServers) != nil
    }

    private func connect() async throws -> ServerLink {
        try await ServerLink(directory: isRemote ? nil : target.directory, target.server, anyOfList: true)
    }

    func make(_ numbers: [UInt64], observers: Bool) async throws {
        var entries = try await ClusterView(connect()).entries(numbers)
        for index in entries.indices { entries[index].member.isObserver = observers }
        try await make(joining: entries.map(\.text))
    }

    func make(joining: [String] = [], leaving: [UInt64] = []) async throws {
        let link = try await connect()
        var view = try await ClusterView(link)
        _ = try view.entries(leaving)
        var fields = [("command", "change-cluster")] + joining.map { ("joining", $0) }
        fields += leaving.map { ("leaving", "\($0)") }
        if riskOutage { fields.append(("risk", "outage")) }
        let plan = try await link.ask(ControlMessage(fields), waiting: dryRun ? 0 : wait)
        let steps = plan.values("step")
        for step in steps { if json { printError(step) } else { print(step) } }
        if !dryRun {
            if !yes, isatty(STDIN_FILENO) == 1 { try confirm() }
            _ = try await link.ask(ControlMessage(fields + [("version", plan["version"] ?? "0")]), waiting: wait)
            view = try await completion(link)
        }
        if json { return print(jsonObject([("steps", .list(steps.map { .text($0) }))] + view.members)) }
        print(dryRun ? "nothing was changed" : "\n" + view.text)
    }

    private func completion(_ link: ServerLink) async throws -> ClusterView {
        let begun = ContinuousClock.now
        var told = begun
        while true {
            let view = try await ClusterView(link)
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
