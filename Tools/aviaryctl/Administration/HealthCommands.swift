import ArgumentParser
import ControlSocket
import CoreTypes
import ToolOutput

struct HealthCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "health",
        abstract: "Exit with 0 only if every member is up to date and all voters reach each other.",
        discussion: """
            Exits with 1 if the cluster works but is degraded: a member is away, behind or out of disk space, a link is \
            broken, a reconfiguration is incomplete, or the reporting server is not ready or has a critical condition. \
            Exits with 69 if it accepts no writes, or if the server does not respond.

            Example:
              aviaryctl cluster health /var/lib/aviary --wait 300
            """)
    @OptionGroup var target: ServerTarget
    @Option(help: "Seconds to wait for the cluster to become healthy.") var wait: UInt32 = 0
    @Flag(help: "Print one JSON object: health, problems.") var json = false

    func run() async throws {
        let (code, problems) = try await polling(seconds: wait, check)
        let health = code == .success ? "healthy" : code == .unavailable ? "unavailable" : "degraded"
        let members: [(String, JSONValue)] = [
            ("health", .text(health)), ("problems", .list(problems.map(JSONValue.text))),
        ]
        print(json ? jsonObject(members) : ([health] + problems).map { shown($0.utf8) }.joined(separator: "\n"))
        if code != .success { throw code }
    }

    private func check() async throws -> (ExitCode, [String]) {
        let link = try await target.connectToResponsive(anyOfList: true)
        let status = try await link.ask(ControlMessage(("command", "status")))
        if status["server_state"] == "standalone" { return Self.health(ofStandalone: status) }
        let view = try await ClusterView(link)
        if let cause = view.unavailability { return (.unavailable, [cause] + view.problems.filter { $0 != cause }) }
        return (view.problems.isEmpty ? .success : .failure, view.problems)
    }

    private static func health(ofStandalone status: ControlMessage) -> (ExitCode, [String]) {
        if status["ready"] == "0" { return (.unavailable, [status["not_ready_detail"] ?? "not ready"]) }
        let names = (status["health_conditions"] ?? "").split(separator: ",")
        let problems = names.compactMap { status["condition_\($0)"] }.filter { $0.hasPrefix("critical") }
        return (names.contains("sync_stalled") ? .unavailable : problems.isEmpty ? .success : .failure, problems)
    }
}

struct OKToStopCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ok-to-stop", abstract: "Ask for permission to stop one server.",
        discussion: """
            Exits with 0 if the other voters would form a working quorum among themselves, with 1 if not, and with 69 if \
            the server does not respond or has no leader. The cluster counts a permitted server as stopped for two minutes, \
            or until it restarts. Stop it within that time, or ask again.

            \(ServerTarget.discussion)

            Example:
              aviaryctl cluster ok-to-stop /var/lib/aviary --wait 300 && systemctl restart aviary
            """)
    @OptionGroup var target: ServerTarget
    @Option(help: "Seconds to wait for the permission.") var wait: UInt32 = 0
    @Flag(help: "Return the permission, so that another server can get one.") var cancel = false
    @Flag(help: "Print one JSON object: may_stop, reason.") var json = false

    func run() async throws {
        let (code, texts) = try await polling(seconds: wait) {
            let link = try await target.connectToResponsive()
            guard cancel else { return try await Self.ask(link) }
            _ = try await link.ask(ControlMessage(("command", "ok-to-stop"), ("cancel", "yes")))
            return (.success, ["the server has no permission to stop any more"])
        }
        let members: [(String, JSONValue)] = [
            ("may_stop", .flag(code == .success && !cancel)), ("reason", .text(texts[0])),
        ]
        print(json ? jsonObject(members) : (code == .success ? "" : "do not stop: ") + shown(texts[0].utf8))
        if code != .success { throw code }
    }

    static func ask(_ link: ServerLink) async throws -> (ExitCode, [String]) {
        let response = try await link.send(ControlMessage(("command", "ok-to-stop")))
        if let failure = response["failure"] { throw ExitCode(1).printing(shown(failure.utf8)) }
        if response["answer"] == "yes" {
            return (.success, ["the server may stop within \(response["seconds"] ?? "?") s"])
        }
        return (response["answer"] == "no" ? .failure : .unavailable, [response["reason"] ?? ""])
    }
}

/// Repeats a check until it succeeds or the time is over, and reports each new reason to wait.
private func polling(seconds: UInt32, _ check: () async throws -> (ExitCode, [String])) async throws -> (
    ExitCode, [String]
) {
    let deadline = ContinuousClock.now + .seconds(seconds)
    var reported: [String] = []
    while true {
        var result: (code: ExitCode, reasons: [String]) = (.unavailable, ["the server does not respond"])
        do { result = try await check() } catch let silence as ServerTarget.Silence {
            result.reasons = [silence.reason]
        } catch let code as ExitCode where code == .unavailable {}
        if result.code == .success || .now >= deadline { return result }
        if exchange(&reported, with: result.reasons) != result.reasons {
            printError("waiting: \(shown(reported.joined(separator: "; ").utf8))")
        }
        try await Task.sleep(for: .seconds(1))
    }
}
