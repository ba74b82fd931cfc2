package import Logging

/// Aggregates log messages about connections that the server closed. A thousand simultaneous disconnections produce one
/// line, and a continuing cause produces one line a minute.
package struct ConnectionEndings {
    private struct Entry {
        var message: Logger.Message
        /// The reason of the first occurrence. Later occurrences share this entry if their reasons differ only in
        /// digits.
        var reason: String
        /// The first affected client, as an example.
        var client: String
        var level: Logger.Level
        /// The number of occurrences that have not been logged yet.
        var count = 1
        /// The earliest time at which this entry is logged again.
        var quietUntil: Int64 = .min
    }

    private var entries: [Entry] = []
    /// The maximum number of distinct reasons that are tracked. Any further reason is counted in the last entry.
    private static let reasonCountMax = 32
    private static let quietNanoseconds: Int64 = 60_000_000_000

    package mutating func note(
        _ message: Logger.Message, _ reason: String, client: @autoclosure () -> String, level: Logger.Level = .info
    ) {
        func words(_ text: String) -> String { text.filter { !$0.isNumber } }
        let known = entries.firstIndex { $0.message == message && words($0.reason) == words(reason) }
        guard let index = known ?? (entries.count == Self.reasonCountMax ? entries.count - 1 : nil) else {
            return entries.append(Entry(message: message, reason: reason, client: client(), level: level))
        }
        if entries[index].count == 0 {
            (entries[index].message, entries[index].reason, entries[index].client) = (message, reason, client())
            entries[index].level = level
        }
        entries[index].count += 1
    }

    /// Logs one line for each reason that is due.
    ///
    /// - Parameter isLast: logs all pending entries, whether or not they are due.
    mutating func write(to logger: Logger, at now: Int64, isLast: Bool = false) {
        guard !entries.isEmpty else { return }
        for index in entries.indices where entries[index].count > 0 && (isLast || now >= entries[index].quietUntil) {
            let entry = entries[index]
            var metadata: Logger.Metadata = ["client": "\(entry.client)", "reason": "\(entry.reason)"]
            if entry.count > 1 { metadata["clients"] = "\(entry.count)" }
            logger.log(level: entry.level, entry.message, metadata: metadata)
            entries[index].count = 0
            entries[index].quietUntil = now + Self.quietNanoseconds
        }
        entries.removeAll { $0.count == 0 && now >= $0.quietUntil }
    }
}
