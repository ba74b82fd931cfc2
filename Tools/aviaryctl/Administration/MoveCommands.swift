import ArgumentParser
import ControlSocket
import CoreTypes
import ToolOutput

/// The options of the commands that move clients between servers.
struct MoveOptions: ParsableArguments {
    static let discussion = """
        A moved client loses its connection, and resumes its session on another server. A client stays if it keeps \
        returning, if its session timeout is below 4 seconds, or if it is ClickHouse. The exit status is then 1. It is \
        69 if --wait runs out.

        \(ServerTarget.discussion)
        """
    static let stayReason =
        "they reach no other server, exceed a connection limit, have a session timeout below 4 s, or are ClickHouse; "
        + "see aviaryctl session list"

    @OptionGroup var target: ServerTarget
    @Option(help: "The most clients that a server moves per second.") var rate: UInt32 = 50
    @Option(help: "Seconds to wait for the clients to move.") var wait: UInt32 = 600

    func validate() throws {
        guard (1...10_000).contains(rate) else { throw ValidationError("--rate must be from 1 to 10000") }
    }
}

struct DrainCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "drain", abstract: "Move all clients off one server, for example before maintenance.",
        discussion: """
            The server keeps voting. It refuses new sessions and fails /readyz until it restarts, or until you pass \
            --cancel. Interrupting this command does not end the drain.

            \(MoveOptions.discussion)

            Example:
              aviaryctl cluster drain /var/lib/aviary --rate 200
            """)
    @OptionGroup var move: MoveOptions
    @Flag(help: "End the drain, so that the server accepts clients again.") var cancel = false
    @Flag(help: "Print one JSON object: draining, clients.") var json = false

    func run() async throws {
        let link = try await move.target.connect()
        var state = try await link.ask(
            ControlMessage(("command", "drain"), ("rate", "\(cancel ? 0 : move.rate)")), waiting: 3)
        func count(_ name: String) -> UInt64 { UInt64(state[name] ?? "") ?? 0 }
        var told = ContinuousClock.now
        let deadline = told + .seconds(move.wait)
        while state["draining"] == "yes", count("pending") > 0, ContinuousClock.now < deadline {
            if ContinuousClock.now - told >= .seconds(2) {
                told = .now
                printError("draining: \(count("pending")) clients left")
            }
            try await Task.sleep(for: .milliseconds(250))
            state = try await link.ask(ControlMessage(("command", "drain")))
        }
        let isDraining = state["draining"] == "yes"
        if json { print(jsonObject([("draining", .flag(isDraining)), ("clients", .number(count("clients")))])) }
        if !cancel {
            guard isDraining else { throw ExitCode(1).printing("the drain was cancelled, or the server has restarted") }
            guard count("expired") == 0 else {
                throw ExitCode(1).printing(
                    "the sessions of \(count("expired")) moved clients have expired; see the server log")
            }
            guard count("pending") == 0 else {
                throw ExitCode.unavailable.printing(
                    "\(count("pending")) clients have not moved yet; the drain continues while another server accepts clients"
                )
            }
            guard count("clients") == 0 else {
                throw ExitCode(1).printing("\(count("clients")) clients stay on this server: \(MoveOptions.stayReason)")
            }
        }
        if !json { print(cancel ? "the server is not draining" : "the server is drained") }
    }
}

struct RebalanceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rebalance", abstract: "Spread the clients evenly, for example after a rolling restart.",
        discussion: """
            Run it once, on any member. It ends when no server has more than 5% above the mean. If you interrupt it, \
            the servers stop moving clients within three seconds.

            \(MoveOptions.discussion)

            Example:
              aviaryctl cluster rebalance /var/lib/aviary
            """)
    @OptionGroup var move: MoveOptions
    @Flag(help: "Print the resulting cluster as one JSON object, as \"cluster status\" does.") var json = false

    /// A moved client can take two seconds to reconnect, and its new server one more to report it.
    private static let settlingSeconds = 4
    private static let stallSeconds = 15

    func run() async throws {
        let link = try await move.target.connect(anyOfList: true)
        let deadline = ContinuousClock.now + .seconds(move.wait)
        var (total, leastExcess, stalledSeconds, evenSeconds) = (0, Int.max, 0, 0)
        var servers: [String] = []
        while true {
            let view = try await ClusterView(link)
            let counts = view.clientCounts
            guard !counts.isEmpty else {
                let reason =
                    view.outage ?? "no server accepts clients; see aviaryctl cluster status"
                throw ExitCode.unavailable.printing("cannot rebalance: \(shown(reason.utf8))")
            }
            if exchange(&servers, with: counts.map(\.server)) != servers {
                (total, leastExcess, evenSeconds) = (0, .max, 0)
            }
            // Clients that are between two servers must not lower the mean.
            total = max(total, counts.reduce(0) { $0 + $1.count })
            let keptCount = max((total + counts.count - 1) / counts.count, total * 21 / 20 / counts.count)
            let excess = counts.reduce(0) { $0 + max($1.count - keptCount, 0) }
            evenSeconds = excess == 0 ? evenSeconds + 1 : 0
            stalledSeconds = excess > 0 && excess < leastExcess ? 0 : stalledSeconds + 1
            if excess > 0 { leastExcess = min(leastExcess, excess) }
            let isStalled = excess > 0 && stalledSeconds > Self.stallSeconds
            if evenSeconds >= Self.settlingSeconds || isStalled || ContinuousClock.now >= deadline {
                print(json ? jsonObject(view.members) : view.text)
                if isStalled { throw ExitCode(1).printing("\(excess) clients do not move: \(MoveOptions.stayReason)") }
                if excess == 0 { return }
                throw ExitCode.unavailable.printing("\(excess) clients have not moved yet; raise --rate or --wait")
            }
            if excess > 0 {
                let list = counts.map { "\($0.count) on server \($0.server)" }.joined(separator: ", ")
                printError("rebalancing: \(shown(list.utf8))")
                _ = try await link.ask(
                    ControlMessage(("command", "rebalance"), ("keep", "\(keptCount)"), ("rate", "\(move.rate)")))
            }
            try await Task.sleep(for: .seconds(1))
        }
    }
}
