import ArgumentParser
import ConfigurationParser
import ReplicaEngine

extension ExitCode {
    /// The exit code for an error of a migration step. A refusal has the kind `stopped`.
    init(migration error: any Error) {
        if let error = error as? EngineError {
            self = error.kind == .stopped ? ExitCode(1) : ExitCode(error)
        } else {
            self.init(error is ConfigurationError ? 64 : 73)
        }
    }
}

/// Runs `body`, and converts its error to a message and an exit code.
func exitingOnMigrationError(_ body: () async throws -> Void) async throws {
    do {
        try await body()
    } catch {
        throw error as? ExitCode ?? ExitCode(migration: error).printing("\(error)")
    }
}

/// Repeats `body` until it succeeds, and throws its last error after `limit`.
func retrying<Value>(for limit: Duration, _ body: () async throws -> Value) async throws -> Value {
    let end = ContinuousClock.now + limit
    while .now < end {
        do { return try await body() } catch { try await Task.sleep(for: .milliseconds(25)) }
    }
    return try await body()
}
