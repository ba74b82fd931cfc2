import CoreTypes
import Gateway
package import ReplicaEngine

/// A parsed ZooKeeper configuration file: its settings, warnings and errors.
///
/// This is a pure value that reads no files and resolves no names. ZooKeeper turns every unknown key into a system
/// property; here it is a warning, so that typos are noticed. An invalid value is an error that names the file, the
/// line and the remedy. All errors are reported together.
package struct ConfigurationFile: Equatable, Sendable {
    /// `dataDir`.
    package private(set) var dataDirectory: String?
    /// `dataLogDir`.
    package private(set) var logDirectory: String?
    /// `datadir.autocreate`: whether missing directories are created.
    package private(set) var createsDirectories = true
    /// The client-facing settings, with defaults for those that the file omits.
    package private(set) var server = ServerConfiguration()
    /// `autopurge.snapRetainCount`: snapshots kept.
    package private(set) var snapshotCountKept: Int?
    /// `snapCount`: commands after which a checkpoint is made.
    package private(set) var commandsPerCheckpointMax: Int?
    package private(set) var groupWaitMicroseconds: Int?
    /// `aviary.peerLogMegabytes`: MiB of transaction log kept for lagging servers to catch up from.
    package private(set) var peerLogMegabytes: Int?
    /// The retention of the change feed, which is disabled without a time.
    package private(set) var feedRetentionMinutes: Int?
    package private(set) var feedRetentionMegabytes: Int?
    /// `aviary.snapshotMegabytes`: MiB of transaction log between snapshots.
    package private(set) var snapshotMegabytes: Int?
    /// `aviary.storeGigabytes`: GiB of address space for the store.
    package private(set) var storeGigabytes: Int?
    /// `aviary.archiveDir`: the directory in which transaction log segments are archived.
    package private(set) var archiveDirectory: String?
    /// `aviary.archiveIntervalSeconds`: how often the archive is brought up to date.
    package private(set) var archiveIntervalSeconds: Int?
    /// `aviary.archiveRetentionDays`: how far back the archive must reach; 0 keeps everything.
    package private(set) var archiveRetentionDays: Int?
    /// `enforceQuota`: whether writes that exceed a hard quota are refused.
    package private(set) var enforcesQuotas = false
    /// The `server.N` lines, in file order. `ClusterSettings` validates them as a cluster.
    package private(set) var servers: [ServerEntry] = []
    /// `aviary.peerSecretFile`.
    package private(set) var peerSecretFile: String?
    /// The line number of `aviary.peerSecretFile`, for error messages; 0 if it is not set.
    package private(set) var peerSecretLine = 0
    /// `quorumListenOnAllIPs`.
    package private(set) var listensForPeersEverywhere = false
    /// `electionPortBindRetry`; 0 for no limit.
    package private(set) var peerListenRetryCount: Int?
    /// Whether `admin.serverAddress` is set.
    package private(set) var namesAdminAddress = false
    /// The line number of `clientPort`; 0 if it is not set.
    package private(set) var clientPortLine = 0
    /// The line number of `secureClientPort`; 0 if it is not set.
    private var securePortLine = 0
    /// The line number of `clientPortAddress`, for error messages; 0 if it is not set.
    package private(set) var clientAddressLine = 0
    /// The warnings, in the order of the lines that caused them.
    package private(set) var warnings: [ConfigurationNote] = []
    /// Settings that are not supported. The caller refuses them on a new data directory, and warns on an existing one.
    package private(set) var unsupported: [ConfigurationNote] = []

    /// `dynamicConfigFile`: the file with the `server.N` lines. Pass its contents to `addServers`.
    package private(set) var dynamicConfigurationFile: String?
    package private(set) var policy = ClusterPolicy()

    /// The file's name, for messages.
    let file: String
    /// The origin of the entries that are being parsed: this file, the dynamic file or a source of system properties.
    private var source: String
    private var problems: [ConfigurationNote] = []
    /// The parsed entries by key name. They are cleared after parsing, because they include passwords.
    private var entries: [String: SettingValues.Entry] = [:]
    private var lineOfKey: [String: Int] = [:]

    /// Parses and validates a file on its own.
    ///
    /// - Parameters:
    ///   - bytes: the whole file, in any encoding that editors save it in.
    ///   - file: its name, for messages.
    package init(parsing bytes: [UInt8], file: String) throws(ConfigurationError) {
        try self.init(parsing: PropertiesText.characters(of: bytes), file: file)
    }

    /// Parses and validates a file on its own.
    ///
    /// - Parameters:
    ///   - text: the whole file.
    ///   - file: its name, for messages.
    ///   - properties: system properties. The file overrides them, and a later one overrides an earlier one.
    package init(parsing text: String, file: String, properties: [SystemProperty] = []) throws(ConfigurationError) {
        self.init(unvalidated: text, file: file, properties: properties)
        try validate(forcesAdminPort: false, ownEntry: nil)
    }

    /// Parses a file far enough to find this server's `server.N` line. The caller must then call `validate`.
    package init(unvalidated bytes: [UInt8], file: String, properties: [SystemProperty]) {
        self.init(unvalidated: PropertiesText.characters(of: bytes), file: file, properties: properties)
    }

    private init(unvalidated text: String, file: String, properties: [SystemProperty]) {
        self.file = file
        source = file
        for property in properties where property.isOfServer || property.source == "-D" { take(property) }
        source = file
        for entry in PropertiesText(parsing: text).entries {
            if let earlier = lineOfKey[entry.key], !ConfigurationKey.namesServer(entry.key) {
                warn(entry.line, "\(entry.key) is already set on line \(earlier); this line overrides it")
            }
            lineOfKey[entry.key] = entry.line
            take(entry)
        }
        checkTogether()
    }

    /// Whether `validate` is certain to fail.
    package var hasProblems: Bool { !problems.isEmpty }

    /// Reads the settings that depend on each other, and reports all problems. Call it once.
    ///
    /// - Parameters:
    ///   - forcesAdminPort: the command line enables the admin port.
    ///   - ownEntry: this server's line. Its TLS port is the default of `secureClientPort`.
    package mutating func validate(forcesAdminPort: Bool, ownEntry: ServerEntry?) throws(ConfigurationError) {
        if let ownEntry, let port = ownEntry.secureClientPort, entries["secureClientPort"]?.value.isEmpty != false {
            entries["secureClientPort"] = .init(value: "\(port)", file: ownEntry.file, line: ownEntry.line)
        }
        parseDeferred(forcesAdminPort: forcesAdminPort)
        if !problems.isEmpty { throw ConfigurationError(problems: problems) }
        // Clear the line numbers, so that files with the same settings on different lines compare as equal.
        lineOfKey = [:]
    }

    /// Takes the servers from the file that `dynamicConfigurationFile` names.
    ///
    /// - Parameters:
    ///   - bytes: the whole file.
    ///   - name: its name, for messages.
    package mutating func addServers(from bytes: [UInt8], file name: String) throws(ConfigurationError) {
        source = name
        defer { source = file }
        for entry in PropertiesText(parsing: PropertiesText.characters(of: bytes)).entries {
            switch ConfigurationKey(entry.key) {
            case .server: takeServer(entry)
            case .ignored(let reason): warn(entry.line, "ignoring \(entry.key): \(reason)")
            case .unsupported(let setting) where !setting.isProtection:
                guard setting.trigger.matches(entry.value) else { continue }
                let text = "\(entry.key)=\(entry.value) \(setting.message)"
                unsupported.append(ConfigurationNote(file: name, line: entry.line, text: text))
            case .policy: takePolicy(entry)
            default:
                refuse(entry.line, "\(entry.key) is not allowed in the dynamic configuration file: move it to \(file)")
            }
        }
        if servers.isEmpty, problems.isEmpty { refuse(0, "the file lists no servers: add server.N lines") }
        if !problems.isEmpty { throw ConfigurationError(problems: problems) }
    }

    /// Whether a plain client port is opened. It is not if only a TLS port is configured.
    ///
    /// - Parameter isNamed: whether the command line or the `server.N` line asks for a plain port.
    /// - Throws: if the server would have no client port at all.
    package func hasPlainPort(isNamed: Bool) throws(ConfigurationError) -> Bool {
        guard securePortLine > 0 || server.security.securePort != nil, clientPortLine == 0, !isNamed else {
            return true
        }
        if server.security.securePort != nil { return false }
        let text = "secureClientPort needs a key store: set ssl.keyStore.location or aviary.tlsDirectory"
        throw ConfigurationError(problems: [ConfigurationNote(file: file, line: securePortLine, text: text)])
    }

    /// Applies a system property. Keys that ZooKeeper reads only from its configuration file are ignored with a
    /// warning.
    private mutating func take(_ property: SystemProperty) {
        source = property.source
        switch ConfigurationKey(property.name) {
        case .frameByteCount, .outstandingRequests, .fourLetterWords, .directoryCreation, .commandsPerCheckpoint,
            .connectionCount, .listenBacklog, .quotaEnforcement, .audit, .peerListenRetries, .deferred, .ignored,
            .unsupported:
            take(PropertiesText.Entry(line: 0, key: property.name, value: property.value))
        default:
            warn(
                0,
                """
                \(property.name) is ignored: ZooKeeper does not read it as a system property; set it in the \
                configuration file
                """)
        }
    }

    private mutating func take(_ entry: PropertiesText.Entry) {
        let key = ConfigurationKey(entry.key)
        entries[ConfigurationKey.name(of: entry.key)] = .init(value: entry.value, file: source, line: entry.line)
        // As in Java, whitespace may replace `=`. But a line with an unknown key and no `=` is probably a comment
        // without its `#`.
        var isSlip = !entry.hasSeparator && entry.value.isEmpty
        if !entry.hasSeparator, case .unknown = key { isSlip = true }
        guard !isSlip, !entry.key.isEmpty else {
            let line =
                entry.value.isEmpty || entry.key.lowercased().contains("password")
                ? entry.key : "\(entry.key) \(entry.value)"
            return refuse(entry.line, "\(line) is not key=value; begin the line with # if it is a comment")
        }
        if entry.key == "initLimit", let ticks = Int(entry.value) { server.initLimit = ticks }
        if entry.key == "syncLimit", let ticks = Int(entry.value) { server.syncLimit = ticks }
        take(entry, as: key)
    }

    private mutating func take(_ entry: PropertiesText.Entry, as key: ConfigurationKey) {
        switch key {
        case .dataDirectory: dataDirectory = text(entry, "the directory for the store, for example /var/lib/aviary")
        case .logDirectory: logDirectory = text(entry, "the directory for the transaction log")
        case .directoryCreation: createsDirectories = flag(entry)
        case .clientPort:
            number(entry, 0...65_535, "a port", into: \.clientPort)
            clientPortLine = entry.line
        case .clientAddress:
            guard let address = text(entry, "an address to listen on, for example 127.0.0.1") else { return }
            server.clientAddress = hostWithoutBrackets(address)
            clientAddressLine = entry.line
        case .listenBacklog: number(entry, -1...65_535, "a number of connections", into: \.listenBacklog)
        case .tickTime:
            number(entry, 1...3_600_000, "a number of milliseconds, for example 2000", into: \.tickTimeMilliseconds)
        case .sessionTimeoutMin: timeout(entry, into: \.sessionTimeoutMillisecondsMin)
        case .sessionTimeoutMax: timeout(entry, into: \.sessionTimeoutMillisecondsMax)
        case .connectionsPerAddress:
            number(entry, 0...1_000_000, "a number of connections, 0 for no limit", into: \.connectionsPerAddressMax)
        case .connectionCount: takeConnectionCount(entry)
        case .frameByteCount: takeFrameByteCount(entry)
        case .outstandingRequests:
            integer(entry, 1...100_000_000, "a number of requests").map { server.outstandingRequestCountMax = $0 }
        case .fourLetterWords: takeWords(entry)
        case .snapshotsKept: snapshotCountKept = integer(entry, 1...1_000_000, "a number of snapshots")
        case .commandsPerCheckpoint:
            commandsPerCheckpointMax = integer(entry, 2...1_000_000_000, "a number of commands")
        case .peerSecretFile:
            peerSecretFile = text(entry, "the path of the peer secret file")
            peerSecretLine = entry.line
        case .peerWildcard: listensForPeersEverywhere = flag(entry)
        case .peerListenRetries:
            // As in ZooKeeper, an invalid value selects the default.
            peerListenRetryCount = Int(entry.value).flatMap { $0 >= 0 ? $0 : nil }
        case .feedRetentionMinutes: feedRetentionMinutes = integer(entry, 0...52_560_000, "a number of minutes")
        case .feedRetentionMegabytes: feedRetentionMegabytes = integer(entry, 1...1_048_576, "a number of megabytes")
        case .peerLogMegabytes:
            peerLogMegabytes = integer(entry, 0...1_048_576, "a number of megabytes, by default 512")
        case .snapshotMegabytes:
            snapshotMegabytes = integer(entry, 1...1_048_576, "a number of megabytes, by default 256")
        case .storeGigabytes:
            storeGigabytes = integer(entry, 1...65_536, "a number of gigabytes, by default 1024")
        case .archiveDirectory: archiveDirectory = text(entry, "the directory for archived transaction log segments")
        case .archiveInterval: archiveIntervalSeconds = integer(entry, 1...86_400, "a number of seconds, by default 60")
        case .archiveRetention:
            archiveRetentionDays = integer(entry, 0...36_500, "a number of days, by default 0 for no limit")
        case .linearizableReads: server.readsAreLinearizable = flag(entry)
        case .clientLoops: number(entry, 0...64, "a number of event loops", into: \.clientLoopCount)
        case .groupWait: groupWaitMicroseconds = integer(entry, 0...5_000_000, "a number of microseconds")
        case .audit: server.isAudited = flag(entry)
        case .reconfiguration: server.isReconfigurable = flag(entry)
        case .standalone: server.voterCountMin = flag(entry) ? 2 : 1
        case .quotaEnforcement: enforcesQuotas = flag(entry)
        case .server: takeServer(entry)
        case .policy: takePolicy(entry)
        case .dynamicConfiguration:
            dynamicConfigurationFile = text(entry, "the file with the server.N lines")
        case .deferred, .unsupported: break
        case .ignored(let reason): warn(entry.line, "ignoring \(entry.key): \(reason)")
        case .unknown:
            warn(
                entry.line,
                "\(entry.key) is not known, so it is ignored; known keys: \(ConfigurationKey.names.joined(separator: ", "))"
            )
        }
    }

    // MARK: Single values

    private mutating func text(_ entry: PropertiesText.Entry, _ meaning: String) -> String? {
        if !entry.value.isEmpty { return entry.value }
        refuse(entry.line, "\(entry.key) has no value; set it to \(meaning)")
        return nil
    }

    /// Parses a Boolean. As in ZooKeeper, any value other than `true` is false, so that existing ZooKeeper
    /// configuration files stay valid. The warning catches a typo that would silently disable a feature.
    private mutating func flag(_ entry: PropertiesText.Entry) -> Bool {
        let value = entry.value.lowercased()
        if value != "true", value != "false" {
            warn(
                entry.line,
                "\(entry.key)=\(entry.value) is neither true nor false; it is treated as false, as in ZooKeeper"
            )
        }
        return value == "true"
    }

    private mutating func integer(
        _ entry: PropertiesText.Entry, _ range: ClosedRange<Int>, _ meaning: String
    ) -> Int? {
        let digits = entry.value.lowercased()
        let value = digits.hasPrefix("0x") ? Int(digits.dropFirst(2), radix: 16) : Int(digits)
        if let value, range.contains(value) { return value }
        refuse(
            entry.line,
            """
            \(entry.key)=\(entry.value) is invalid: expected \(meaning); use a value from \(range.lowerBound) \
            to \(range.upperBound)
            """
        )
        return nil
    }

    private mutating func number(
        _ entry: PropertiesText.Entry, _ range: ClosedRange<Int>, _ meaning: String,
        into field: WritableKeyPath<ServerConfiguration, Int>
    ) {
        guard let value = integer(entry, range, meaning) else { return }
        server[keyPath: field] = value
    }

    /// -1 selects the default, as in ZooKeeper.
    private mutating func timeout(
        _ entry: PropertiesText.Entry, into field: WritableKeyPath<ServerConfiguration, Int?>
    ) {
        guard let value = integer(entry, -1...86_400_000, "a number of milliseconds"), value != 0 else {
            if entry.value == "0" {
                refuse(entry.line, "\(entry.key)=0 would expire every session immediately; remove the line")
            }
            return
        }
        server[keyPath: field] = value == -1 ? nil : value
    }

    private mutating func takeConnectionCount(_ entry: PropertiesText.Entry) {
        guard let value = integer(entry, 0...Limits.connectionCountMax, "a number of connections, 0 for the maximum")
        else { return }
        server.connectionCountMax = value == 0 ? Limits.connectionCountMax : value
    }

    /// Parses `jute.maxbuffer`. A value above the maximum is only a warning, because operators usually raise it for
    /// responses with long child lists, and Aviary does not limit the size of responses.
    private mutating func takeFrameByteCount(_ entry: PropertiesText.Entry) {
        let range = ServerConfiguration.frameByteCountRange
        guard let value = integer(entry, range.lowerBound...Int(Int32.max), "a number of bytes, by default 1048575")
        else { return }
        if value > range.upperBound {
            warn(
                entry.line,
                """
                \(entry.key)=\(entry.value) exceeds the maximum: requests are limited to \(range.upperBound) \
                bytes; responses have no limit
                """
            )
        }
        server.frameByteCountMax = min(value, range.upperBound)
    }

    private mutating func takeWords(_ entry: PropertiesText.Entry) {
        // `srvr` is always enabled, because ZooKeeper's own tools need it.
        var words = [FourLetterWord.srvr]
        for part in entry.value.split(separator: ",") {
            let name = part.filter { !$0.isWhitespace }
            if name == "*" {
                words = FourLetterWord.allCases
            } else if let word = FourLetterWord(rawValue: name) {
                words.append(word)
            } else if FourLetterWord.unsupported.contains(name) {
                warn(entry.line, "the four-letter word \(name) is not supported")
            } else if !name.isEmpty {
                warn(
                    entry.line,
                    "\(entry.key): ignoring unknown four-letter word \(name); valid words are "
                        + FourLetterWord.allCases.map(\.rawValue).joined(separator: ", ") + ", and * for all of them")
            }
        }
        server.fourLetterWords = FourLetterWordSet(words)
    }

    private mutating func takeServer(_ entry: PropertiesText.Entry) {
        let number = String(ConfigurationKey.name(of: entry.key).trimmingPrefix("server."))
        do throws(ServerEntryError) {
            servers.append(try ServerEntry(number: number, value: entry.value, file: source, line: entry.line))
        } catch {
            refuse(entry.line, "\(entry.key)=\(entry.value): \(error.text)")
        }
    }

    private mutating func takePolicy(_ entry: PropertiesText.Entry) {
        do throws(ServerEntryError) {
            try policy.set(entry.key, to: entry.value)
        } catch {
            refuse(entry.line, error.text)
        }
    }

    // MARK: Settings that depend on each other

    private mutating func parseDeferred(forcesAdminPort: Bool) {
        let values = SettingValues(exchange(&entries, with: [:]))
        var parser = SecuritySettingsParser(values)
        server.security = parser.parse()
        if server.security.auditPath != nil { server.isAudited = true }
        server.administration = HTTPSettingsParser(values: values).adminPort(isForced: forcesAdminPort)
        server.metrics = HTTPSettingsParser(values: values).metricsPorts()
        server.allowsReadOnlyMode = values.flag("readonlymode.enabled")
        server.isSnapshotCommandEnabled = values.flag("admin.snapshot.enabled", default: true)
        server.rateLimits = RateLimitSettings(values)
        server.usesBackoff = values.flag("aviary.backoff", default: true)
        values.number("aviary.slowRequestMilliseconds", 0...86_400_000).map { server.slowRequestMilliseconds = $0 }
        for key in ["request_throttle_max_requests", "requestThrottleLimit"] {
            // As in ZooKeeper, only a positive number sets a limit.
            guard let limit = values.text(key).flatMap({ Int($0) }), limit > 0 else { continue }
            server.outstandingRequestCountMax = min(limit, server.outstandingRequestCountMax ?? .max)
        }
        namesAdminAddress = values.text("admin.serverAddress") != nil
        values.finish()
        warnings = (warnings + values.warnings).sorted { $0.line < $1.line }
        problems = (problems + values.problems).sorted { $0.line < $1.line }
        unsupported = (unsupported + values.unsupported).sorted { $0.line < $1.line }
    }

    private mutating func checkTogether() {
        securePortLine = lineOfKey["secureClientPort"] ?? 0
        if let line = lineOfKey["dynamicConfigFile"], let server = servers.first {
            refuse(
                line, "\(server.name) is not allowed here while dynamicConfigFile is set: move it to that file"
            )
        }
        let lowest = server.sessionTimeoutMillisecondsMin ?? 2 * server.tickTimeMilliseconds
        let highest = server.sessionTimeoutMillisecondsMax ?? 20 * server.tickTimeMilliseconds
        if lowest > highest {
            let line = max(lineOfKey["minSessionTimeout"] ?? 0, lineOfKey["maxSessionTimeout"] ?? 0)
            refuse(
                line,
                "minSessionTimeout (\(lowest) ms) is greater than maxSessionTimeout (\(highest) ms); by default "
                    + "they are 2 and 20 times tickTime")
        }
    }

    private mutating func warn(_ line: Int, _ text: String) {
        warnings.append(ConfigurationNote(file: source, line: line, text: text))
    }

    private mutating func refuse(_ line: Int, _ text: String) {
        problems.append(ConfigurationNote(file: source, line: line, text: text))
    }
}

/// An invalid configuration, with all of its errors.
package struct ConfigurationError: Error, Equatable, Sendable, CustomStringConvertible {
    /// Never empty; in the order of the file.
    package var problems: [ConfigurationNote]

    package init(problems: [ConfigurationNote]) { self.problems = problems }

    package var description: String { problems.map(\.description).joined(separator: "\n") }
}

/// A warning or an error about one line of a configuration file.
package struct ConfigurationNote: Equatable, Sendable, CustomStringConvertible {
    package var file: String
    /// Starts at 1; 0 if the note is about the whole file.
    package var line: Int
    package var text: String

    package init(file: String, line: Int, text: String) {
        self.file = file
        self.line = line
        self.text = text
    }

    package var description: String { line > 0 ? "\(file):\(line): \(text)" : "\(file): \(text)" }
}
