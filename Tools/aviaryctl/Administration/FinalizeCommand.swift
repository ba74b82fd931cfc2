import ArgumentParser
import ControlSocket
import CoreTypes
import Glibc
import ToolOutput

struct FinalizeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "finalize", abstract: "Complete an upgrade that aviary.holdUpgrades holds. This ends rollback.",
        discussion: """
            All members, including observers, must be running the new release. Run the command once, on any member or \
            on a standalone server. The next upgrade is held again.

            \(ServerTarget.discussion)

            Example:
              aviaryctl cluster finalize /var/lib/aviary --dry-run
            """)
    @OptionGroup var target: ServerTarget
    @Flag(help: "Check the members and change nothing.") var dryRun = false
    @Flag(name: .shortAndLong, help: "Do not ask for confirmation.") var yes = false
    @Flag(help: "Print one JSON object: command_version, command_version_max, changed.") var json = false

    func run() async throws {
        let link = try await target.connect(anyOfList: true)
        let plan = try await link.ask(ControlMessage(("command", "finalize")), waiting: 3)
        let (before, newest) = (UInt64(plan["active"] ?? "") ?? 0, UInt64(plan["newest"] ?? "") ?? 0)
        var active = before
        if before < newest {
            printError(
                "command version \(newest) will replace \(before); after that, no server can run an earlier release")
        }
        if before < newest, !dryRun {
            if !yes, isatty(STDIN_FILENO) == 1 { try confirm() }
            let answer = try await link.ask(
                ControlMessage(("command", "finalize"), ("version", "\(newest)")), waiting: 3)
            active = UInt64(answer["active"] ?? "") ?? 0
            guard active >= newest else {
                throw ExitCode(1).printing("nothing was changed: the server's release has changed; repeat the command")
            }
        }
        guard json else {
            return print("command version \(active) is active\(active == before ? "; nothing was changed" : "")")
        }
        print(
            jsonObject([
                ("command_version", .number(active)), ("command_version_max", .number(newest)),
                ("changed", .flag(active != before)),
            ]))
    }
}
