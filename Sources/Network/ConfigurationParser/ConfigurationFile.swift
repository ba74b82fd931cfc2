import CoreTypes
import Gateway
package import ReplicaEngine
import TypedText
package import ZooKeeperServer

/// A parsed ZooKeeper configuration file: its settings, warnings and errors.
///
/// This is a pure value that reads no files and resolves no names. ZooKeeper turns every unknown key into a system
/// property; here it is a warning, so that typos are noticed. An invalid value is an error that names the file, the
/// line and the remedy. All errors are reported together.
package struct ConfigurationFile: Equatable, Sendable {
    /// `dataDir`.
    package internal(set) var dataDirectory: String?
    /// `dataLogDir`.
    package internal(set) var logDirectory: String?
    /// `datadir.autocreate`: whether missing directories are created; nil if the key is not set.
    package internal(set) var createsDirectories: Bool?
    /// `db.autocreate`: whether an empty data directory may begin a tree without an operator's permission.
    package internal(set) var createsTree = true
    /// The client-facing settings, with defaults for those that the file omits.
    package internal(set) var server = ServerConfiguration()
    /// `autopurge.snapRetainCount`: snapshots kept.
    package internal(set) var snapshotCountKept: Int?
    package internal(set) var recoveryWindowMinutes: Int?
    package internal(set) var recoveryWindowMegabytes: Int?
    /// `snapCount`: commands after which a checkpoint is made.
    package internal(set) var commandsPerCheckpointMax: Int?
    package internal(set) var groupWaitMicroseconds: Int?
    /// `aviary.peerLogMegabytes`: MiB of transaction log kept for lagging servers to catch up from.
    package internal(set) var peerLogMegabytes: Int?
    /// The retention of the change feed, which is disabled without a time.
    package internal(set) var feedRetentionMinutes: Int?
    package internal(set) var feedRetentionMegabytes: Int?
    /// `aviary.snapshotMegabytes`: MiB of transaction log between snapshots.
    package internal(set) var snapshotMegabytes: Int?
    /// `aviary.storeGigabytes`: the store's maximum size.
    package internal(set) var storeGigabytes: Int?
    /// `aviary.archiveDir`: the directory in which transaction log segments are archived.
    package internal(set) var archiveDirectory: String?
    /// `aviary.archiveIntervalSeconds`: how often the archive is brought up to date.
    package internal(set) var archiveIntervalSeconds: Int?
    /// `aviary.archiveRetentionDays`: how far back the archive must reach; 0 keeps everything.
    package internal(set) var archiveRetentionDays: Int?
    /// `enforceQuota`: whether writes that exceed a hard quota are refused.
    package internal(set) var enforcesQuotas = false
    /// `aviary.reserveDiskSpace`
    package internal(set) var reservesDiskSpace = true
    /// `aviary.zookeeperSessionPasswords`
    package internal(set) var derivesSessionPasswords = false
    /// The `server.N` lines, in file order. `ClusterSettings` validates them as a cluster.
    package internal(set) var servers: [ServerEntry] = []
    /// `aviary.peerSecretFile`.
    package internal(set) var peerSecretFile: String?
    /// `aviary.acceptedPeerSecretFile`.
    package internal(set) var acceptedPeerSecretFile: String?
    /// `aviary.holdUpgrades`.
    package internal(set) var holdsUpgrades = false
    /// `quorumListenOnAllIPs`.
    package internal(set) var listensForPeersEverywhere = false
    /// `electionPortBindRetry`; 0 for no limit.
    package internal(set) var peerListenRetryCount: Int?
    /// Whether `admin.serverAddress` is set.
    package private(set) var namesAdminAddress = false
    /// The line number of `clientPort`; 0 if it is not set.
    package internal(set) var clientPortLine = 0
    /// The line number of `secureClientPort`; 0 if it is not set.
    private var securePortLine = 0
    /// The line number of `clientPortAddress`, for error messages; 0 if it is not set.
    package internal(set) var clientAddressLine = 0
    /// The warnings, in the order of the lines that caused them.
    package private(set) var warnings: [ConfigurationNote] = []
    /// Settings that are not supported. The caller refuses them on a new data directory, and warns on an existing one.
    package private(set) var unsupported: [ConfigurationNote] = []
    /// Whether one of them is a key with Aviary's prefix that this release does not know.
    package private(set) var hasUnknownOwnKey = false

    /// A hash of each setting that has an effect, by which the same process can find changes. Values can be passwords.
    package private(set) var valueHashes: [String: Int] = [:]

    /// `dynamicConfigFile`: the file with the `server.N` lines. Pass its contents to `addServers`.
    package internal(set) var dynamicConfigurationFile: String?
    package internal(set) var policy = ClusterPolicy()

    /// The file's name, for messages.
    let file: String
    /// The origin of the entries that are being parsed: this file, the dynamic file or a source of system properties.
    private(set) var source: String
    private var problems: [ConfigurationNote] = []
    /// The parsed entries by key name. They are cleared after parsing, because they include passwords.
    private var entries: [String: SettingValues.Entry] = [:]
    private var lineOfKey: [String: Int] = [:]

    /// Parses and validates a file on its own.
    ///
    /// - Parameters:
    ///   - bytes: the whole file.
    ///   - file: its name, for messages.
    package init(parsing bytes: [UInt8], file: String) throws(ConfigurationError) {
        try self.init(unvalidated: bytes, file: file, properties: [])
        try validate(forcesAdminPort: false, ownEntry: nil)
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
    package init(unvalidated bytes: [UInt8], file: String, properties: [SystemProperty]) throws(ConfigurationError) {
        self.init(unvalidated: try Self.entries(in: bytes, file: file), file: file, properties: properties)
    }

    /// The values of all lines, whatever their keys.
    package static func values(in bytes: [UInt8], file: String) throws(ConfigurationError) -> [String] {
        try entries(in: bytes, file: file).map(\.value)
    }

    static func entries(in bytes: [UInt8], file: String) throws(ConfigurationError) -> [PropertiesText.Entry] {
        do { return try PropertiesText(parsing: bytes).entries } catch {
            throw ConfigurationError(problems: [ConfigurationNote(file: file, line: 0, text: "\(error)")])
        }
    }

    private init(unvalidated text: String, file: String, properties: [SystemProperty]) {
        self.init(unvalidated: PropertiesText(parsing: text).entries, file: file, properties: properties)
    }

    init(unvalidated lines: [PropertiesText.Entry], file: String, properties: [SystemProperty]) {
        self.file = file
        source = file
        for property in properties where property.isOfServer || property.source == "-D" { take(property) }
        source = file
        for entry in lines {
            if let earlier = lineOfKey[entry.key], !ConfigurationKey.name(of: entry.key).hasPrefix("server.") {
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
        readFinalValues(forcesAdminPort: forcesAdminPort)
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
        for entry in try Self.entries(in: bytes, file: name) {
            let key = ConfigurationKey.find(entry.key)
            switch key?.treatment {
            case .ignored(let reason): warn(entry.line, "ignoring \(entry.key): \(reason)")
            case .unsupported(let setting) where !setting.isProtection:
                guard setting.trigger.matches(entry.value) else { continue }
                let text = "\(entry.key)=\(entry.value) \(setting.message)"
                unsupported.append(ConfigurationNote(file: name, line: entry.line, text: text))
            case _ where key?.eachLine?.allowsDynamicFile == true: key?.eachLine?.read(&self, entry)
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
        let key = ConfigurationKey.find(property.name)
        if key.map({ $0.eachLine?.allowsProperty != false }) ?? ConfigurationKey.isOwn(property.name) {
            take(PropertiesText.Entry(line: 0, key: property.name, value: property.value))
        } else {
            warn(
                0,
                """
                \(property.name) is ignored: ZooKeeper does not read it as a system property; set it in the \
                configuration file
                """)
        }
    }

    private mutating func take(_ entry: PropertiesText.Entry) {
        let key = ConfigurationKey.find(entry.key)
        entries[ConfigurationKey.name(of: entry.key)] = .init(value: entry.value, file: source, line: entry.line)
        // As in Java, whitespace may replace `=`. But a line with an unknown key and no `=` is probably a comment
        // without its `#`.
        let isSlip = !entry.hasSeparator && (entry.value.isEmpty || key == nil)
        guard !isSlip, !entry.key.isEmpty else {
            let line =
                entry.value.isEmpty || entry.key.lowercased().contains("password")
                ? entry.key : "\(entry.key) \(entry.value)"
            return refuse(entry.line, "\(line) is not key=value; begin the line with # if it is a comment")
        }
        if entry.key == "initLimit", let ticks = Int(entry.value) { server.initLimit = ticks }
        if entry.key == "syncLimit", let ticks = Int(entry.value) { server.syncLimit = ticks }
        guard let key else {
            if ConfigurationKey.isOwn(entry.key) { return noteUnknownOwnKey(entry) }
            let known = ConfigurationKey.supportedNames.joined(separator: ", ")
            return warn(entry.line, "\(entry.key) is not known, so it is ignored; known keys: \(known)")
        }
        if case .ignored(let reason) = key.treatment {
            warn(entry.line, "ignoring \(entry.key): \(reason)")
        } else {
            valueHashes[ConfigurationKey.name(of: entry.key)] = entry.value.hashValue
        }
        key.eachLine?.read(&self, entry)
    }

    /// No other program reads Aviary's keys, so an unknown one asks for something that the server would not give.
    private mutating func noteUnknownOwnKey(_ entry: PropertiesText.Entry) {
        let nearest = ConfigurationKey.nearestName(to: entry.key)
        let text = "\(entry.key) is not known; correct or remove it; the nearest key is \(nearest)"
        unsupported.append(ConfigurationNote(file: source, line: entry.line, text: text))
        hasUnknownOwnKey = true
    }

    // MARK: Single values

    mutating func text(_ entry: PropertiesText.Entry, _ meaning: String) -> String? {
        if !entry.value.isEmpty { return entry.value }
        refuse(entry.line, "\(entry.key) has no value; set it to \(meaning)")
        return nil
    }

    mutating func integer(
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

    // MARK: Settings that depend on each other

    private mutating func readFinalValues(forcesAdminPort: Bool) {
        let values = SettingValues(exchange(&entries, with: [:]), forcesAdminPort: forcesAdminPort)
        for key in ConfigurationKey.all { key.atEnd?.read(&server, values, key.names) }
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

    mutating func warn(_ line: Int, _ text: String) {
        warnings.append(ConfigurationNote(file: source, line: line, text: text))
    }

    mutating func refuse(_ line: Int, _ text: String) {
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
