import ControlSocket
import DirectoryTools

/// Finds out whether a running server has every write that its cluster has acknowledged so far.
enum Staleness {
    /// How long to wait for a quorum to confirm that the server is up to date. An election fits into it.
    private static let confirmationTimeout = Duration.seconds(10)

    /// What to do about a member that does not answer.
    static let remedyOfSilence =
        "use another member, run as the server's user, or set an embedded store's opensControlSocket"

    /// The status of a server. Throws if it is frozen, or responds with a failure.
    static func status(_ link: ServerLink) async throws -> ControlMessage {
        let request = ControlMessage(("command", "status"))
        let status =
            switch link {
            case .local(let directory): try await ControlClient.ask(request, in: directory, within: confirmationTimeout)
            case .remote: try await link.send(request)
            }
        guard status["failure"] == nil else { throw ServerRefusal(response: status) }
        return status
    }

    /// Returns nil once the server is up to date, or else the age of its state in milliseconds.
    static func lasting(_ link: ServerLink) async throws -> Int? {
        let start = ContinuousClock.now
        while true {
            // The server measures the age at its last tick, which this pause allows for.
            let elapsed = ContinuousClock.now - start
            try await Task.sleep(for: .milliseconds(50))
            let age = try await status(link)["state_age_ms"].flatMap { Int($0) } ?? 0
            if .milliseconds(age) < elapsed { return nil }
            if elapsed > confirmationTimeout { return age }
        }
    }

    /// What the newest state of the member that runs in a directory may lack.
    static func ofMember(in directory: String) async -> Omissions {
        var omissions = Omissions()
        do {
            guard let age = try await lasting(.local(directory)) else { return omissions }
            omissions.add(
                "any writes of the last \(age / 1_000) s or more, in which this server was cut off or behind",
                remedy: "use a server that has a quorum")
        } catch {
            omissions.add(
                "any writes that only other members have, because \(silence(error))", remedy: remedyOfSilence)
        }
        return omissions
    }

    /// Why a member's directory, for which no server answers, may lack acknowledged writes, and the remedy.
    ///
    /// Returns nil for any other source. An archive always lags, so an operator who specifies one expects that.
    static func doubt(about source: StoppedDirectory, silence: String) -> String? {
        if source.isRunningMember { return "\(silence); \(remedyOfSilence)" }
        guard source.hasStore, source.hasLog, !source.isSoleVoter else { return nil }
        return "this member is stopped, and its cluster may have continued without it; use a running member, "
            + "merge the directories of a stopped cluster with aviaryctl recover-quorum"
    }

    /// Describes an error of `status`.
    static func silence(_ error: any Error) -> String {
        let cause = (error as? ControlClient.NoServer)?.reason ?? (error as? ServerRefusal)?.reason ?? "\(error)"
        return "the directory's member does not answer on its control socket (\(cause))"
    }
}

/// A server has responded to a control request with a failure.
struct ServerRefusal: Error {
    let response: ControlMessage

    var reason: String { response["failure"] ?? "unexpected response from the server" }
}
