import Logging

/// Logs corruption and failures of background work, which no client may notice, and their end.
struct StorageWarningLog {
    private var logged: String?
    private var quietUntil: Int64 = .min

    /// The minimum interval after an error, because each retry may fail with different details.
    private static let intervalNanoseconds: Int64 = 5_000_000_000

    mutating func note(_ warning: String?, at now: Int64, to logger: Logger) {
        guard warning != logged, now >= quietUntil else { return }
        logged = warning
        guard let warning else { return logger.notice("storage problem resolved") }
        quietUntil = now + Self.intervalNanoseconds
        logger.error("storage problem", metadata: ["reason": "\(warning)"])
    }
}
