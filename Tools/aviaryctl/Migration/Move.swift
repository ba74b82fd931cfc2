import CoreTypes
import Glibc
import PosixIO
import ToolOutput
import ZooKeeperMigration

/// Decides which system serves. The article *Migrate* has the safety argument.
///
/// The coordinator stores nothing. The fences and the data directories tell a later run how far this one came.
final class Move {
    enum Outcome: String {
        case rehearsed, moved
        /// No server was stopped or started.
        case refused
        /// The same, but an earlier run may have.
        case unreachable
        case restored
        /// A server is down or unreachable, so the command must be repeated.
        case incomplete
    }

    private(set) var problems: [String] = []
    /// From the stop of ZooKeeper until every Aviary server is ready.
    private(set) var pause: Duration?
    /// Whether a data directory has shown that ZooKeeper must not return.
    private(set) var isCommitted = false
    /// Whether an operator has removed a fence since.
    private(set) var isRollingBack = false
    private let command: MigrateCommand
    private let old: AgentGroup<ZooKeeperAgent>
    private let new: AgentGroup<AviaryAgent>

    /// Identifies this run to an agent that has replaced a lost one.
    private let thisRun = AgentMessage(["run": WallClock.now.rawValue])

    private static let settleCountMax = 4

    init(_ command: MigrateCommand) {
        self.command = command
        old = AgentGroup(command.hosts, reach: command.reach, command.onHosts)
        new = AgentGroup(command.newHosts, reach: command.reachAviary ?? command.reach, command.onHosts)
    }

    func run() -> Outcome {
        let isReached = attempt(old.connect) != nil && attempt(new.connect) != nil
        let fences = old.hosts.compactMap { host in attempt { () throws(MoveFailure) in try old.ask(.state, on: host) }
        }
        if let found = fences.first(where: { $0.fence != .absent }) {
            printError("\(found["host"]): an earlier move has stopped ZooKeeper")
            guard command.rehearse else { return isReached ? settleReconnecting() : .incomplete }
            note(MoveFailure("there is nothing to rehearse; omit --rehearse to check or end that move"))
            return .refused
        }
        guard fences.count == old.hosts.count else { return .unreachable }
        guard isReached, let copies = attempt(Rehearsal(old: old, new: new, command: command).run)
        else { return .refused }
        if command.rehearse { return .rehearsed }
        return attempt { () throws(MoveFailure) in try cutOver(copies) } ?? settleReconnecting()
    }

    private func cutOver(_ copies: [String]) throws(MoveFailure) -> Outcome {
        // From here, an interruption would leave both systems down.
        for number in [SIGINT, SIGHUP] { signal(number, SIG_IGN) }
        let start = ContinuousClock.now
        let tails: AgentMessage
        do {
            printError("stopping and fencing ZooKeeper")
            try old.ask(.stop, thisRun.adding("copy", copies))
            let position = try new.ask(.mark).map(\.head.zxid).min() ?? .zero
            tails = AgentMessage(body: try old.ask(.tail, AgentMessage(["zxid": position.rawValue])).flatMap(\.body))
            try new.ask(.plan, tails)
        } catch {
            // No copy is complete, so the reachable servers need not wait for the others.
            note(error)
            _ = try? old.ask(.restart, thisRun)
            try old.connect()
            return try old.ask(.state).contains { $0.fence == .fenced } ? settle() : restore()
        }
        printError("completing the copies")
        try new.ask(.cutOver, tails).requireEqual("base", remedy: "the next move builds new ones")
        try startAviary()
        pause = .now - start
        return .moved
    }

    /// A broken connection shows only at its next use, so each loss earns another attempt.
    private func settleReconnecting() -> Outcome {
        for _ in 0..<Self.settleCountMax {
            let lostCount = old.lostCount + new.lostCount
            if let outcome = attempt(settle) { return outcome }
            guard old.lostCount + new.lostCount > lostCount else { break }
            printError("reconnecting")
        }
        return .incomplete
    }

    /// Ends a move that has failed or was interrupted at any step.
    private func settle() throws(MoveFailure) -> Outcome {
        try old.connect()
        try new.connect()
        let fences = try old.ask(.state)
        var copies = try new.ask(.state)
        try requireSameMove(fences, copies)
        if !copies.contains(where: { $0.contents == .cluster }) {
            printError("stopping Aviary")
            copies = try new.ask(.hold)
        }
        isCommitted = copies.contains { $0.contents == .cluster }
        guard isCommitted else {
            printError("no Aviary server has served; invalidating the completed copies")
            try new.ask(.invalidate)
            return try restore()
        }
        if let open = fences.first(where: { $0.fence != .fenced }) {
            isRollingBack = true
            throw MoveFailure(
                "\(open["host"]): the fence \(open["file"]) was removed, although Aviary may have served; keep Aviary stopped if ZooKeeper has served since, "
                    + "and complete the rollback by hand on every host")
        }
        try requireOneCluster(copies)
        try startAviary()
        return .moved
    }

    /// Other or erased directories cannot show that Aviary has not served.
    private func requireSameMove(_ fences: [AgentMessage], _ copies: [AgentMessage]) throws(MoveFailure) {
        let found = copies.filter { $0.contents != .nothing }.map { $0["copy"] }.sorted()
        for fence in fences where fence.fence != .absent && fence.values("copy").sorted() != found {
            throw MoveFailure(
                "\(fence["host"]): \(fence["file"]) belongs to a move to other data directories, which may have served; "
                    + "give the same hosts, --to and --aviary-config as before")
        }
    }

    private func startAviary() throws(MoveFailure) {
        printError("starting Aviary")
        try new.ask(.start)
        try requireOneCluster(try new.ask(.ready))
    }

    /// Separate trees would grant the same locks.
    private func requireOneCluster(_ all: [AgentMessage]) throws(MoveFailure) {
        let servers = all.filter { !$0["cluster"].isEmpty }
        guard Set(servers.map { $0["cluster"] }).count > 1 else { return }
        _ = try? new.ask(.hold)
        throw MoveFailure(
            "the servers did not form one cluster, so they were told to stop: "
                + servers.map { "\($0["host"]) has cluster \($0["cluster"])" }.joined(separator: ", ")
                + "; correct the services' configuration, keep one data directory, and erase the others except for myid"
        )
    }

    private func restore() throws(MoveFailure) -> Outcome {
        printError("restarting ZooKeeper")
        try old.ask(.restart, thisRun)
        try old.ask(.forget)
        return .restored
    }

    private func attempt<Value>(_ body: () throws(MoveFailure) -> Value) -> Value? {
        do {
            return try body()
        } catch {
            note(error)
            return nil
        }
    }

    private func note(_ failure: MoveFailure) {
        for problem in failure.problems where !problems.contains(problem) {
            problems.append(problem)
            printError("aviaryctl: \(problem.printable())")
        }
    }
}

/// An unknown value counts as the more cautious one.
extension AgentMessage {
    fileprivate var fence: ZooKeeperFence.State { ZooKeeperFence.State(rawValue: self["fence"]) ?? .fenced }
    fileprivate var contents: AviaryAgent.Contents { AviaryAgent.Contents(rawValue: self["contents"]) ?? .cluster }
}
