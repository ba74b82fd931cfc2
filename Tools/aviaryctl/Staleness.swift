import ControlSocket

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

    /// The same for the member of a cluster that runs in a directory; nil if none responds there.
    static func ofMember(in directory: String) async -> Int? {
        func status() async throws -> ControlMessage {
            try await ServerLink.local(directory).send(ControlMessage(("command", "status")))
        }
        guard let first = try? await status(), first["server_state"] != "standalone" else { return nil }
        return try? await lasting(status: status)
    }
}
