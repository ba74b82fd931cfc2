import ArgumentParser
import ControlSocket
import CoreTypes
import Glibc
import ToolOutput

/// Lets a quorum serve although only a lost server could tell whether a torn write was acknowledged.
struct DiscardTornWritesCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "discard-torn-writes",
        abstract: "Let a quorum serve again by discarding writes that a power failure left incomplete.",
        discussion: """
            If a write is torn in the transaction log of one server and absent from the others, the leader waits \
            for the missing voters, and reports undecided_slot. Start them if you can, because that has no risk. If \
            they are lost, run this command on the leader. No server restarts, and all sessions are kept.

            Risk: a write that was torn by a power failure was never acknowledged. But a record that the disk \
            corrupted after syncing it can look the same. If a missing server had that write too, it may have been \
            acknowledged, and is lost. Start a missing server only with an empty data directory afterwards.

            The command lists the writes and asks for confirmation. Without a terminal it needs --yes. It exits with \
            1 if it discards nothing, and with 69 if no server responds or the leader does not serve in time.

            Example:
              aviaryctl cluster discard-torn-writes /var/lib/aviary --dry-run
            """)
    @OptionGroup var target: ServerTarget
    @Flag(help: "Print the writes and the risk, and change nothing.") var dryRun = false
    @Flag(name: .shortAndLong, help: "Accept the risk without confirmation.") var yes = false
    @Option(help: "Seconds to wait for the leader to serve; 0 returns at once.") var wait: UInt32 = 60
    @Flag(help: "Print one JSON object.") var json = false

    func run() async throws {
        let link = try await target.connect()
        let command = [("command", "discard-torn-writes")]
        let torn = try await link.ask(ControlMessage(command))
        let (slots, missing) = (torn.values("slot"), torn.values("missing"))
        let servers = missing.joined(separator: ", ")
        let plan = """
            the torn write in slot \(slots.joined(separator: ", ")) will be discarded without an answer from server \
            \(servers)
            risk: if the record was corrupted after it was synced, and not torn by a power failure, an acknowledged \
            write may be lost
            afterwards, start server \(servers) only with an empty data directory
            """
        if json { printError(plan) } else { print(plan) }
        if !dryRun {
            guard yes || isatty(STDIN_FILENO) == 1 else {
                throw ExitCode(1).printing("nothing was changed: there is no terminal to confirm on; pass --yes")
            }
            if !yes { try confirm() }
            _ = try await link.ask(ControlMessage(command + torn.fields.map { ($0.name, $0.value) }))
            try await awaitService(link)
        }
        guard json else { return print(dryRun ? "nothing was changed" : "the torn writes are discarded") }
        func numbers(_ texts: [String]) -> JSONValue { .list(texts.map { .number(UInt64($0) ?? 0) }) }
        print(
            jsonObject([
                ("slots", numbers(slots)), ("missing_servers", numbers(missing)), ("discarded", .flag(!dryRun)),
            ]))
    }

    private func awaitService(_ link: ServerLink) async throws {
        let deadline = ContinuousClock.now + .seconds(wait)
        while wait > 0, let reason = try await link.ask(ControlMessage(("command", "cluster")))["not_ready"] {
            guard ContinuousClock.now < deadline else {
                throw ExitCode.unavailable.printing(
                    "the request was accepted, but the server does not serve yet: \(reason)")
            }
            try await Task.sleep(for: .milliseconds(50))
        }
    }
}
