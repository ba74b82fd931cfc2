import CoreTypes
import Glibc
package import Logging
import PosixIO
import Synchronization
import ZooKeeperServer

/// Formats log messages, one per line, and queues them for standard error or for the audit file.
package struct LogOutput: AdjustableLogHandler, QueuedLogHandler {
    package enum Format: String, Sendable, CaseIterable {
        case text
        case json
    }

    private final class SharedLevel: Sendable {
        let value = Mutex(Logger.Level.info)
    }

    let format: Format
    private let standardError: LineQueue
    /// The queue of the audit file; nil if the lines go to standard error.
    private var file: LineQueue?
    private var isAudit = false
    private let sharedLevel = SharedLevel()
    /// Overrides the shared level in this copy.
    private var ownLevel: Logger.Level?
    package var metadata: Logger.Metadata = [:]

    package init(format: Format, level: Logger.Level) {
        self.format = format
        standardError = LineQueue { Self.line(format, .warning, Self.dropMessage, [("lines", "\($0)")]) }
        setSharedLevel(level)
    }

    private static let dropMessage = "log lines were dropped, because their destination stalled"

    /// The handler for audit lines. Those that the file does not take go to standard error.
    package func forAudit(file auditFile: AuditFile?) -> LogOutput {
        var audit = self
        (audit.isAudit, audit.ownLevel) = (true, .info)
        audit.file = auditFile.map { auditFile in
            LineQueue(name: "aviary-audit") { lines in
                let rest = auditFile.append(lines)
                if !rest.isEmpty { standardError.append(rest, isAudit: true) }
            } reportDropped: {
                write(Self.line(format, .error, Self.dropMessage, [("lines", "\($0)"), ("log", "audit")]))
            }
        }
        return audit
    }

    package var isBehind: Bool { standardError.isBehind || file?.isBehind == true }
    package var droppedLineCount: Int { standardError.droppedCount + (file?.droppedCount ?? 0) }

    /// Queues text for standard error, even if ordinary lines are being dropped.
    package func write(_ text: String) { standardError.append((text + "\n").utf8, isAudit: true) }

    package func flush() {
        file?.flush()
        standardError.flush()
    }

    package var logLevel: Logger.Level {
        get { ownLevel ?? sharedLevel.value.withLock { $0 } }
        set { ownLevel = newValue }
    }

    package func setSharedLevel(_ level: Logger.Level) { sharedLevel.value.withLock { $0 = level } }

    package subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    package func log(event: LogEvent) {
        let pairs = metadata.merging(event.metadata ?? [:]) { $1 }
            .map { (key: $0.key, value: $0.value.description) }.sorted { $0.key < $1.key }
        let line = Self.line(format, event.level, event.message.description, pairs)
        (file ?? standardError).append((line + "\n").utf8, isAudit: isAudit)
    }

    private static func line(
        _ format: Format, _ level: Logger.Level, _ message: String, _ pairs: [(key: String, value: String)]
    ) -> String {
        guard format == .json else {
            return "\(WallClock.now.utcText) \(level) \(message.printable())"
                + pairs.map { " \($0.key)=\(quoted($0.value))" }.joined()
        }
        let fields =
            [("time", WallClock.now.utcText), ("level", "\(level)"), ("message", message)]
            + pairs.map { ($0.key, $0.value) }
        return JSONValue.object(fields.map { ($0.0, .text($0.1)) }).formatted(.compact)
    }

    /// Quotes the text if it is empty or contains spaces, quotation marks or control characters.
    private static func quoted(_ text: String) -> String {
        text.isEmpty
            || text.unicodeScalars.contains { $0 == " " || $0 == "\"" || $0 == "\u{A0}" || !$0.isPrintable }
            ? JSONValue.text(text).formatted() : text
    }
}
