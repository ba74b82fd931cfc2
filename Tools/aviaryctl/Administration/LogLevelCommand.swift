import ArgumentParser
import ControlSocket
import CoreTypes

struct LogLevelCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "log-level", abstract: "Print or change the log level of running servers.",
        discussion: """
            A change lasts until the server restarts.

            \(AdminTarget.discussion)

            Example:
              aviaryctl log-level /var/lib/aviary --set debug
            """)

    enum Level: String, CaseIterable, ExpressibleByArgument {
        case trace, debug, info, notice, warning, error, critical
    }

    @OptionGroup var target: AdminTarget
    @Option(name: .customLong("set"), help: "The new level.") var level: Level?
    @Flag(help: "Print one JSON object per server.") var json = false

    func run() async throws {
        var request = ControlMessage(("command", "log-level"))
        if let level { request = ControlMessage(("command", "log-level"), ("level", level.rawValue)) }
        let failure = try await target.withEach { send in
            let response = try await send(request)
            let (server, level) = (UInt64(response["server"] ?? "") ?? 0, response["level"] ?? "")
            guard json else { return print("server \(server): \(shown(level.utf8))") }
            print(jsonObject([("server", .number(server)), ("level", .text(level))]))
        }
        if let failure { throw failure }
    }
}
