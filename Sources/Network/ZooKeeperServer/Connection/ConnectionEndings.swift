import Logging

/// Connections that the server ended, to be told of together: what happens to a thousand clients at once is one line, and what
/// goes on for an hour one a minute.
struct ConnectionEndings {
    private struct Entry {
        var message: Logger.Message
        /// Of the first; those of the others may have other numbers in it.
        var reason: String
        /// Whom an operator may look for.
        var client: String
        var level: Logger.Level
        /// Not told of yet.
        var count = 1
        /// Nothing is told of before.
        var quietUntil: Int64 = .min
    }

    private var entries: [Entry] = []
    /// Further ones are counted with the last.
    private static let reasonCountMax = 32
    private static let quietNanoseconds: Int64 = 60_000_000_000

    mutating func note(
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

    /// Writes what gathered; a line for each reason.
    ///
    /// - Parameter isLast: nothing is kept for later.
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
