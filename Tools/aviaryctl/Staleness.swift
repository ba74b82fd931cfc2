import ControlSocket
import DirectoryTools

/// Finds out whether a running server has every write that its cluster has acknowledged so far.
enum Staleness {
    /// How long to wait for a quorum to confirm that the server is up to date. An election fits into it.
    private static let confirmationTimeout = Duration.seconds(10)

    /// Returns nil once the server is up to date, or else the age of its state in milliseconds.
    static func lasting(status: () async throws -> ControlMessage) async throws -> Int? {
        let start = ContinuousClock.now
        while true {
            // The server measures the age at its last tick, which this pause allows for.
            let elapsed = ContinuousClock.now - start
            try await Task.sleep(for: .milliseconds(50))
            let age = try await status()["state_age_ms"].flatMap { Int($0) } ?? 0
            if .milliseconds(age) < elapsed { return nil }
            if elapsed > confirmationTimeout { return age }
        }
    }

    /// How to reach a member that does not respond in its directory.
    static let remedyOfSilence = "use a member that responds, such as an embedded replica with opensControlSocket"

    /// What the newest state of the member that runs in a directory may lack.
    static func ofMember(in directory: String) async -> Omissions {
        var omissions = Omissions()
        let status = { try await ServerLink.local(directory).send(ControlMessage(("command", "status"))) }
        do {
            guard let age = try await lasting(status: status) else { return omissions }
            omissions.add(
                "any writes of the last \(age / 1_000) s or more, in which this server was cut off or behind",
                remedy: "use a server that has a quorum")
        } catch {
            omissions.add(
                "any writes that only other members have, because the one that uses \(directory) does not respond there",
                remedy: remedyOfSilence)
        }
        return omissions
    }
}
