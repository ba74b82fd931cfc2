import ArgumentParser
import CoreTypes

struct MigrateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "migrate",
        abstract: "Move a running ZooKeeper to Aviary, with its sessions and a pause of seconds.",
        discussion: """
            Install and configure Aviary on each host, but do not start it. The command first rehearses: it compares \
            the configurations, tests the peer links, copies the tree and compares the copies. It then stops and fences \
            ZooKeeper, and starts Aviary. After a failure it restarts ZooKeeper, unless Aviary may have served. If it is \
            interrupted, run it again.

            Commands are run by sh, with the host's name in $host.

            Exit status: 0 rehearsed or moved; 1 not moved; 69 a host or server may be down, so repeat the command.

            Examples:
              aviaryctl migrate zk1 zk2 zk3 --rehearse
              aviaryctl migrate zk1 zk2 zk3 --to new1,new2,new3 --reach 'ssh "$host" sudo'
              aviaryctl migrate localhost --reach env
            """)

    @Argument(help: "The hosts of all ZooKeeper servers, including observers.") var hosts: [String]
    @Option(help: ArgumentHelp("Aviary's hosts, separated by commas. (default: ZooKeeper's)", valueName: "hosts"))
    var to: String?
    @Flag(help: "Do everything that is possible without stopping ZooKeeper.") var rehearse = false
    @Option(help: ArgumentHelp("Runs the words after it on $host, without a prompt.", valueName: "command"))
    var reach = #"ssh -T -o BatchMode=yes -o ConnectTimeout=10 "$host""#
    @Option(help: ArgumentHelp("The same for Aviary's hosts. (default: --reach)", valueName: "command"))
    var reachAviary: String?
    @Option(
        help: ArgumentHelp(
            "Accept the problems of settings and znodes that contain these words. Repeatable.", valueName: "text"))
    var accept: [String] = []
    @Option(help: ArgumentHelp("Test the peer links this far above a port that ZooKeeper uses.", valueName: "n"))
    var portOffset = 1
    @Flag(help: "Print one JSON object.") var json = false
    @OptionGroup(title: "On each host") var onHosts: HostOptions

    var newHosts: [String] { to?.split(separator: ",").map(String.init) ?? hosts }

    func validate() throws {
        for list in [hosts, newHosts] {
            let isPlain = list.allSatisfy {
                !$0.isEmpty && !$0.hasPrefix("-") && !$0.contains { $0.isWhitespace || $0 == "," }
            }
            guard isPlain, !list.isEmpty, Set(list).count == list.count else {
                throw ValidationError("give each host once: ZooKeeper's as arguments, and those of --to with commas")
            }
        }
        guard (1...60_000).contains(portOffset) else { throw ValidationError("--port-offset must be from 1 to 60000") }
        if accept.contains("") { throw ValidationError("--accept needs a part of a problem's text") }
    }

    func run() throws {
        let move = Move(self)
        let outcome = move.run()
        let pause = move.pause.map { UInt64($0 / .milliseconds(1)) }
        if json {
            print(
                jsonObject([
                    ("outcome", .text(outcome.rawValue)), ("pause_ms", pause.map { .number($0) } ?? .none),
                    ("problems", .list(move.problems.map { .text($0) })),
                ]))
        } else {
            print(summary(outcome, of: move) + (pause.map { "; the pause was \($0) ms" } ?? ""))
        }
        switch outcome {
        case .rehearsed, .moved: return
        case .refused, .restored: throw ExitCode(1)
        case .incomplete, .unreachable: throw ExitCode.unavailable
        }
    }

    private func summary(_ outcome: Move.Outcome, of move: Move) -> String {
        switch outcome {
        case .rehearsed: "rehearsed: ZooKeeper was not changed; omit --rehearse to move"
        case .moved: "moved: Aviary serves, and ZooKeeper is fenced"
        case .refused: "refused: ZooKeeper was not changed"
        case .unreachable: "unreachable: this run changed nothing, and could not read the state of every ZooKeeper host"
        case .restored: "restored: the move did not complete, and ZooKeeper serves again; run the command again to move"
        case .incomplete where move.isRollingBack:
            "incomplete: a rollback has begun, and this command cannot continue it"
        case .incomplete:
            (move.isCommitted
                ? "incomplete: Aviary has taken over, but a server may be down" : "incomplete: servers may be down")
                + "; do not remove a fence; correct the problem, and repeat the command"
        }
    }
}
