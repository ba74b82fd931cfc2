import CoreTypes
import Glibc
import Logging
import Synchronization
import ToolOutput
import ZooKeeperServer

/// Writes log messages to standard error or to a file, one per line.
struct LogOutput: AdjustableLogHandler {
    enum Format: String, Sendable, CaseIterable {
        case text
        case json
    }

    private final class SharedLevel: Sendable {
        let value = Mutex(Logger.Level.info)
    }

    let format: Format
    let file: AuditFile?
    private let sharedLevel = SharedLevel()
    /// Overrides the shared level in this copy.
    private var ownLevel: Logger.Level?
    var metadata: Logger.Metadata = [:]

    init(format: Format, level: Logger.Level, file: AuditFile? = nil) {
        self.file = file
        self.format = format
        setSharedLevel(level)
    }

    var logLevel: Logger.Level {
        get { ownLevel ?? sharedLevel.value.withLock { $0 } }
        set { ownLevel = newValue }
    }

    func setSharedLevel(_ level: Logger.Level) { sharedLevel.value.withLock { $0 = level } }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        let pairs = metadata.merging(event.metadata ?? [:]) { $1 }
            .map { (key: $0.key, value: $0.value.description) }.sorted { $0.key < $1.key }
        let line: String
        switch format {
        case .text:
            line =
                "\(LogOutput.timestamp()) \(event.level) \(event.message.description.printable())"
                + pairs.map { " \($0.key)=\(LogOutput.quoted($0.value))" }.joined()
        case .json:
            let fields =
                [("time", LogOutput.timestamp()), ("level", "\(event.level)"), ("message", "\(event.message)")]
                + pairs.map { ($0.key, $0.value) }
            line = JSONValue.object(fields.map { ($0.0, .text($0.1)) }).formatted(.compact)
        }
        if file?.append(line: line) != true { printError(line) }
    }

    /// UTC with milliseconds, as in RFC 3339.
    private static func timestamp() -> String {
        var now = timespec()
        clock_gettime(CLOCK_REALTIME, &now)
        var parts = tm()
        gmtime_r(&now.tv_sec, &parts)
        func digits(_ value: Int, _ count: Int) -> String {
            let text = String(value)
            return String(repeating: "0", count: max(0, count - text.count)) + text
        }
        return
            "\(digits(Int(parts.tm_year) + 1900, 4))-\(digits(Int(parts.tm_mon) + 1, 2))-\(digits(Int(parts.tm_mday), 2))"
            + "T\(digits(Int(parts.tm_hour), 2)):\(digits(Int(parts.tm_min), 2)):\(digits(Int(parts.tm_sec), 2))"
            + ".\(digits(now.tv_nsec / 1_000_000, 3))Z"
    }

    /// Quotes the text if it is empty or contains spaces, quotation marks or control characters.
    private static func quoted(_ text: String) -> String {
        text.isEmpty
            || text.unicodeScalars.contains { $0 == " " || $0 == "\"" || $0 == "\u{A0}" || !$0.isPrintable }
            ? JSONValue.text(text).formatted() : text
    }
}
