import ArgumentParser
import CoreTypes
import DirectoryTools
import Glibc
import ReplicaEngine
import ToolOutput

/// Repairs a corrupt data directory.
struct RepairCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "repair",
        abstract: "Repair a corrupt data directory, and keep the files that are replaced.",
        discussion: """
            Verifies every byte first, and on a terminal asks before changing anything. Rebuilds a corrupt store \
            from the snapshot and the transaction log, moves corrupt snapshots and obsolete segments aside, and \
            truncates a torn log tail as a start would. If the store already holds the writes of all corrupt \
            records, only their history is given up. These steps lose no acknowledged write and end no session.

            If a replayed write gets another result than the journal recorded, it is listed, and the exit status is 1.

            If a standalone server has lost log records that it needs, only --lossy continues. It lists the lost \
            records first, and then recreates the directory as a restore does. In a cluster, the peers have the \
            missing records: the next start fetches those that it needs, or --from copies them from the peers' directories while \
            all servers are stopped.

            Examples:
              aviaryctl repair /var/lib/aviary --dry-run
              aviaryctl repair /srv/one --from /srv/two --from /srv/three
            """)

    @OptionGroup var place: DirectoryOptions
    @Option(help: "Copy missing records from this stopped peer's data directory. Repeatable.")
    var from: [String] = []
    @Option(
        name: .customLong("from-log-dir"),
        help: "The transaction log directory (dataLogDir) of each --from, in order, if it is separate.")
    var fromLogDirectories: [String] = []
    @Flag(help: "Continue without the records that cannot be recovered, after listing them.")
    var lossy = false
    @Flag(name: .customLong("dry-run"), help: "Print the plan and change nothing.")
    var isDryRun = false
    @Flag(name: .shortAndLong, help: "Do not ask for confirmation.")
    var yes = false
    @Flag(help: "Print one JSON object.")
    var json = false

    func validate() throws {
        guard fromLogDirectories.isEmpty || fromLogDirectories.count == from.count else {
            throw ValidationError("--from-log-dir: give one for each --from, or none")
        }
    }

    func run() throws {
        try exitingOnEngineError {
            var others: [StoppedDirectory] = []
            for (index, path) in from.enumerated() {
                let log = fromLogDirectories.isEmpty ? nil : fromLogDirectories[index]
                others.append(try StoppedDirectory(path, logDirectory: log))
            }
            let repair = DirectoryRepair(
                place.directory, logDirectory: place.logDirectory, others: others, isLossy: lossy
            ) { printError($0) }
            let plan = try repair.plan()
            var done: [RepairReport] = []
            let isWanted = !isDryRun && !plan.steps.isEmpty && agrees(plan)
            if isWanted { for step in plan.steps { done.append(try repair.run(step, of: plan)) } }
            report(plan, done.flatMap(\.lines), isWanted: isWanted)
            if !plan.obstacles.isEmpty { throw ExitCode.lossy }
            if !plan.steps.isEmpty, !isWanted { throw ExitCode.damaged }
            if done.contains(where: \.hasChangedResults) { throw ExitCode.failure }
        }
    }

    /// Asks for confirmation. Returns true without asking if `--yes` was given or standard input is not a terminal.
    private func agrees(_ plan: DirectoryRepair.Plan) -> Bool {
        guard !yes, isatty(STDIN_FILENO) == 1 else { return true }
        for step in plan.steps { printError(text(step)) }
        for line in plan.steps.flatMap({ lost($0) }) { printError("LOST: \(line)") }
        for notice in plan.notices { printError(notice) }
        printError("Continue? [y/N]")
        return readLine()?.lowercased().hasPrefix("y") ?? false
    }

    private func report(_ plan: DirectoryRepair.Plan, _ done: [String], isWanted: Bool) {
        let lines = isWanted ? done : plan.steps.map { text($0) }
        if json {
            let members: [(name: String, value: JSONValue)] = [
                ("repaired", .flag(isWanted)), (isWanted ? "done" : "to_do", .list(lines.map { .text($0) })),
                ("lost", .list(plan.steps.flatMap { lost($0) }.map { .text($0) })),
                ("obstacles", .list(plan.obstacles.map { .text($0) })),
                ("notices", .list(plan.notices.map { .text($0) })),
            ]
            return print(jsonObject(members))
        }
        for line in lines { print(isWanted ? line : "would: \(line)") }
        for line in plan.steps.flatMap({ lost($0) }) { print("LOST: \(line)") }
        for notice in plan.notices { print(notice) }
        for obstacle in plan.obstacles { print("DAMAGED \(obstacle)") }
        if lines.isEmpty, plan.obstacles.isEmpty, plan.notices.isEmpty {
            print("\(place.directory): nothing to repair")
        }
    }

    private func text(_ step: DirectoryRepair.Step) -> String {
        switch step {
        case .recover(let step): step.description
        case .setAsideSnapshot(let file): "move \(file) aside"
        case .restartLog(let first):
            "take a snapshot of the intact store, and move the corrupt log aside, with the history before slot "
                + "\(first.rawValue); all znodes and sessions are kept"
        case .cutLog(let place):
            "truncate the log at \(place): the data there cannot be verified, and may have been acknowledged"
        case .copySlots: "copy the missing log records from \(from.joined(separator: ", "))"
        case .resetForNewCluster(let store):
            "recreate the directory from the \(store.contents.znodeCount) recoverable znodes, and end all sessions"
                + (lost(step).isEmpty ? "; no write is lost" : "")
        case .finish: "finish the interrupted repair"
        }
    }

    private func lost(_ step: DirectoryRepair.Step) -> [String] {
        guard case .resetForNewCluster(let store) = step else { return [] }
        return store.contents.omissions.losses
    }
}
