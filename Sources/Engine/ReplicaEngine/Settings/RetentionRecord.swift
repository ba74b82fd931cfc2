internal import CoreTypes
internal import PosixIO
internal import SystemPackage

/// The file `retention` of a data directory: the settings that an earlier open has stated, and that apply until another one
/// does. The article *History* has the format.
package struct RetentionRecord: Equatable {
    package enum Setting: String, CaseIterable, Sendable {
        case windowMilliseconds = "window-ms"
        case windowByteCount = "window-bytes"
        case windowByteCountMin = "window-bytes-min"
        case snapshotCount = "snapshots"
        case feedMilliseconds = "feed-ms"
        case feedByteCount = "feed-bytes"
    }

    /// Who opens the directory.
    package enum Owner: Sendable {
        case program, server
        /// A tool, whose settings last only for its own run.
        case tool
    }

    private var values: [Setting: Int] = [:]
    /// Whether all values come from a server's configuration, which then replaces them all, with its defaults too.
    private var isOfServer = false

    private static let serverLine = "set-by server"

    var text: String {
        let lines = Setting.allCases.compactMap { setting in values[setting].map { "\(setting.rawValue) \($0)\n" } }
        let body = "aviary-retention 1\n" + (isOfServer ? Self.serverLine + "\n" : "") + lines.joined()
        return body + "crc32c \(DirectoryState.checksum(body))\n"
    }

    /// Records the settings that the options state, and takes the others from the record.
    mutating func exchange(with options: inout EngineOptions) {
        let stated: [Setting: Int?] = [
            .windowMilliseconds: Int(clamping: options.recoveryWindowMilliseconds),
            .windowByteCount: options.recoveryWindowByteCount,
            .windowByteCountMin: options.recoveryWindowByteCountMin,
            .snapshotCount: options.snapshotCountKept,
            .feedMilliseconds: Int(clamping: options.feedRetentionMilliseconds),
            .feedByteCount: options.feedByteCountMax,
        ]
        let statesAll = options.retentionOwner == .server && (isOfServer || values.isEmpty)
        let given = statesAll ? Set(Setting.allCases) : options.statedRetention
        if !given.isEmpty { isOfServer = statesAll }
        for (setting, value) in stated where given.contains(setting) { values[setting] = value.map { max($0, 0) } }
        for (setting, value) in values where !given.contains(setting) {
            switch setting {
            case .windowMilliseconds: options.recoveryWindowMilliseconds = UInt64(value)
            case .windowByteCount: options.recoveryWindowByteCount = value
            case .windowByteCountMin: options.recoveryWindowByteCountMin = value
            case .snapshotCount: options.snapshotCountKept = value
            case .feedMilliseconds: options.feedRetentionMilliseconds = UInt64(value)
            case .feedByteCount: options.feedByteCountMax = value
            }
        }
    }
}

extension RetentionRecord {
    /// Reads what `text` writes; nil for anything else.
    init?(parsing text: String) {
        for words in text.split(separator: "\n").map({ $0.split(separator: " ") }) where words.count == 2 {
            guard let setting = Setting(rawValue: String(words[0])), let value = Int(words[1]), value >= 0 else {
                continue
            }
            values[setting] = value
        }
        isOfServer = text.split(separator: "\n").contains { $0 == Self.serverLine }
        guard self.text == text else { return nil }
    }

    /// Returns an empty record if the file is missing, and nil if it is corrupt.
    static func read(in directory: DataDirectory) throws(EngineError) -> RetentionRecord? {
        let path = directory.path.appending(entry: .retention)
        return try EngineError.ofFiles("cannot read the retention settings") { () throws(FileError) in
            guard try directory.fileSystem.exists(path) else { return RetentionRecord() }
            let bytes = try directory.fileSystem.readFile(path, byteCountMax: 4_096)
            return RetentionRecord(parsing: String(decoding: bytes, as: UTF8.self))
        }
    }

    /// Durable on return. A failure leaves the older contents.
    func write(in directory: DataDirectory) throws(FileError) {
        let bytes = Array(text.utf8)
        try unsafe directory.fileSystem.replaceFile(directory.path.appending(entry: .retention), with: bytes.span.bytes)
    }
}

extension EngineOptions {
    /// Takes the retention settings that these options do not state from a directory.
    ///
    /// - Returns: the record to write once the directory is open; nil if it is unchanged.
    mutating func adoptRetention(of directory: DataDirectory) throws(EngineError) -> RetentionRecord? {
        guard let retentionOwner else { return nil }
        let isServer = retentionOwner == .server
        let stored = isServer ? try? RetentionRecord.read(in: directory) : try RetentionRecord.read(in: directory)
        guard stored != nil || retentionOwner != .program else {
            throw EngineError(
                .damaged,
                "\(directory.path.appending(entry: .retention)) is corrupt, so the default retention could erase history; "
                    + "delete the file, and open the store with its usual options")
        }
        var record = stored ?? RetentionRecord()
        record.exchange(with: &self)
        return record == stored || retentionOwner == .tool ? nil : record
    }
}
