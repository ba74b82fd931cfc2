import CoreTypes
package import ReplicaEngine

/// A ZooKeeper configuration file, read: what it asks for, and what there is to say about it.
///
/// A pure value: the text comes in, nothing is looked up. ZooKeeper turns every key that it does not know into a system
/// property; here such a key is a warning, because a misspelt one is better seen. A value that makes no sense is an
/// error that names file, line and remedy; all of them are reported together.
package struct ConfigurationFile: Equatable, Sendable {
    /// `dataDir`.
    package private(set) var dataDirectory: String?
    /// `dataLogDir`.
    package private(set) var logDirectory: String?
    /// `datadir.autocreate`: whether missing directories are created.
    package private(set) var createsDirectories = true
    /// What the file says of serving clients, the rest being the defaults.
    package private(set) var server = ServerConfiguration()
    /// `autopurge.snapRetainCount`: snapshots kept.
    package private(set) var snapshotCountKept: Int?
    /// `snapCount`: commands after which a checkpoint is made.
    package private(set) var commandsPerCheckpointMax: Int?
    package private(set) var groupWaitMicroseconds: Int?
    /// `aviary.peerLogMegabytes`: MiB of log that are kept for servers which were away.
    package private(set) var peerLogMegabytes: Int?
    /// `aviary.snapshotMegabytes`: MiB of log after which a snapshot is made.
    package private(set) var snapshotMegabytes: Int?
    /// `aviary.storeGigabytes`: GiB of address space for the store.
    package private(set) var storeGigabytes: Int?
    /// `aviary.archiveDir`: where the log is copied, to be kept for ever.
    package private(set) var archiveDirectory: String?
    /// `enforceQuota`: what goes beyond the hard limit of a quota is refused.
    package private(set) var enforcesQuotas = false
    /// The `server.N` lines, in the order of the file. Whether they make a cluster is judged by `ClusterSettings`.
    package private(set) var servers: [ServerEntry] = []
    /// `aviary.peerSecretFile`.
    package private(set) var peerSecretFile: String?
    /// Where `aviary.peerSecretFile` stands, for whoever cannot use it; 0 if it does not.
    package private(set) var peerSecretLine = 0
    /// `quorumListenOnAllIPs`.
    package private(set) var listensForPeersEverywhere = false
    /// Whether `admin.serverAddress` is set.
    package private(set) var namesAdminAddress = false
    /// Where `clientPort` stands; 0 if it does not.
    package private(set) var clientPortLine = 0
    /// Where `secureClientPort` stands; 0 if it does not.
    private var securePortLine = 0
    /// Where `clientPortAddress` stands, for whoever finds out that there is no such address; 0 if it does not.
    package private(set) var clientAddressLine = 0
    /// In the order of the file.
    package private(set) var warnings: [ConfigurationNote] = []
    /// Settings that are not supported. The caller refuses them on a new data directory, and warns on an existing one.
    package private(set) var unsupported: [ConfigurationNote] = []

    /// `dynamicConfigFile`: where the `server.N` lines stand, which `addServers` takes.
    package private(set) var dynamicConfigurationFile: String?
    package private(set) var policy = ClusterPolicy()

    /// Its name, for messages.
    let file: String
    /// What is being read: the file, or what stands beside it.
    private var source: String
    private var problems: [ConfigurationNote] = []
    /// By name; empty after parsing, because it holds passwords.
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
    ///   - properties: what was given beside it; the file wins, and of these the last.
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
                warn(entry.line, "\(entry.key) stands in line \(earlier) already; this line wins")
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
        judgeDeferred(forcesAdminPort: forcesAdminPort)
        if !problems.isEmpty { throw ConfigurationError(problems: problems) }
        // Equal files are equal wherever their keys stood.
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
            default: refuse(entry.line, "\(entry.key) does not belong here: write it into \(file)")
            }
        }
        if servers.isEmpty, problems.isEmpty { refuse(0, "it names no servers: write server.N lines into it") }
        if !problems.isEmpty { throw ConfigurationError(problems: problems) }
    }

    /// Whether clients are served without TLS: not where only an encrypted port was asked for.
    ///
    /// - Parameter isNamed: whether such a port was asked for elsewhere.
    /// - Throws: if that leaves no port.
    package func hasPlainPort(isNamed: Bool) throws(ConfigurationError) -> Bool {
        guard securePortLine > 0 || server.security.securePort != nil, clientPortLine == 0, !isNamed else {
            return true
        }
        if server.security.securePort != nil { return false }
        let text = "secureClientPort needs a key: name ssl.keyStore.location or aviary.tlsDirectory"
        throw ConfigurationError(problems: [ConfigurationNote(file: file, line: securePortLine, text: text)])
    }

    /// What ZooKeeper's own files may say, a property may not.
    private mutating func take(_ property: SystemProperty) {
        source = property.source
        switch ConfigurationKey(property.name) {
        case .frameByteCount, .outstandingRequests, .fourLetterWords, .directoryCreation, .commandsPerCheckpoint,
            .connectionCount, .listenBacklog, .quotaEnforcement, .audit, .deferred, .ignored, .unsupported:
            take(PropertiesText.Entry(line: 0, key: property.name, value: property.value))
        default:
            warn(0, "\(property.name) is no system property that ZooKeeper reads, and ignored: write it into the file")
        }
    }

    private mutating func take(_ entry: PropertiesText.Entry) {
        let key = ConfigurationKey(entry.key)
        entries[ConfigurationKey.name(of: entry.key)] = .init(value: entry.value, file: source, line: entry.line)
        // A blank may stand for the sign, as in Java; but a line of prose is a comment that lacks its mark.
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
        switch key {
        case .dataDirectory: dataDirectory = text(entry, "the directory for the store, for example /var/lib/aviary")
        case .logDirectory: logDirectory = text(entry, "the directory for the log")
        case .directoryCreation: createsDirectories = flag(entry)
        case .clientPort:
            number(entry, 0...65_535, "a port", into: \.clientPort)
            clientPortLine = entry.line
        case .clientAddress:
            guard let address = text(entry, "an address to listen on, for example 127.0.0.1") else { return }
            server.clientAddress = hostWithoutBrackets(address)
            clientAddressLine = entry.line
        case .listenBacklog: number(entry, -1...65_535, "a number of connections", into: \.listenBacklog)
        case .tickTime: number(entry, 1...3_600_000, "milliseconds, for example 2000", into: \.tickTimeMilliseconds)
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
            peerSecretFile = text(entry, "the file with the secret that the servers share")
            peerSecretLine = entry.line
        case .peerWildcard: listensForPeersEverywhere = flag(entry)
        case .peerLogMegabytes:
            peerLogMegabytes = integer(entry, 0...1_048_576, "a number of megabytes, by default 512")
        case .snapshotMegabytes:
            snapshotMegabytes = integer(entry, 1...1_048_576, "a number of megabytes, by default 256")
        case .storeGigabytes:
            storeGigabytes = integer(entry, 1...65_536, "a number of gigabytes, by default 1024")
        case .archiveDirectory: archiveDirectory = text(entry, "the directory for what the log held")
        case .linearizableReads: server.readsAreLinearizable = flag(entry)
        case .clientLoops: number(entry, 0...64, "a number of event loops", into: \.clientLoopCount)
        case .groupWait: groupWaitMicroseconds = integer(entry, 0...5_000_000, "microseconds")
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
                "\(entry.key) is not known and ignored; known keys: \(ConfigurationKey.names.joined(separator: ", "))")
        }
    }

    // MARK: Single values

    private mutating func text(_ entry: PropertiesText.Entry, _ meaning: String) -> String? {
        if !entry.value.isEmpty { return entry.value }
        refuse(entry.line, "\(entry.key) has no value; write \(entry.key)= and \(meaning)")
        return nil
    }

    /// ZooKeeper takes whatever is not `true` for false, and files that it starts with are to start here; but a slip may switch
    /// something off that somebody relies on.
    private mutating func flag(_ entry: PropertiesText.Entry) -> Bool {
        let value = entry.value.lowercased()
        if value != "true", value != "false" {
            warn(
                entry.line, "\(entry.key)=\(entry.value) is neither true nor false, and taken for false as in ZooKeeper"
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
            "\(entry.key)=\(entry.value) is not \(meaning); write a number from \(range.lowerBound) to \(range.upperBound)"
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

    /// -1 stands for the default, as in ZooKeeper.
    private mutating func timeout(
        _ entry: PropertiesText.Entry, into field: WritableKeyPath<ServerConfiguration, Int?>
    ) {
        guard let value = integer(entry, -1...86_400_000, "milliseconds"), value != 0 else {
            if entry.value == "0" {
                refuse(entry.line, "\(entry.key)=0 would end every session at once; remove the line")
            }
            return
        }
        server[keyPath: field] = value == -1 ? nil : value
    }

    private mutating func takeConnectionCount(_ entry: PropertiesText.Entry) {
        guard let value = integer(entry, 0...Limits.connectionCountMax, "a number of connections, 0 for the most")
        else { return }
        server.connectionCountMax = value == 0 ? Limits.connectionCountMax : value
    }

    /// Replies have no limit, and most who ask for more have long lists of children in mind.
    private mutating func takeFrameByteCount(_ entry: PropertiesText.Entry) {
        let range = ServerConfiguration.frameByteCountRange
        guard let value = integer(entry, range.lowerBound...Int(Int32.max), "a number of bytes, by default 1048575")
        else { return }
        if value > range.upperBound {
            warn(
                entry.line,
                "\(entry.key)=\(entry.value): a request may have \(range.upperBound) bytes at most; replies have no limit"
            )
        }
        server.frameByteCountMax = min(value, range.upperBound)
    }

    private mutating func takeWords(_ entry: PropertiesText.Entry) {
        // ZooKeeper's own tools need it.
        var words = [FourLetterWord.srvr]
        for part in entry.value.split(separator: ",") {
            let name = part.filter { !$0.isWhitespace }
            if name == "*" {
                words = FourLetterWord.allCases
            } else if let word = FourLetterWord(rawValue: name) {
                words.append(word)
            } else if FourLetterWord.unsupported.contains(name) {
                warn(entry.line, "the four-letter word \(name) is not answered by this server")
            } else if !name.isEmpty {
                warn(
                    entry.line,
                    "\(entry.key): \(name) is no four-letter word, and ignored; there are "
                        + FourLetterWord.allCases.map(\.rawValue).joined(separator: ", ") + ", and * for all of them")
            }
        }
        server.fourLetterWords = FourLetterWordSet(words)
    }

    private mutating func takeServer(_ entry: PropertiesText.Entry) {
        let number = String(ConfigurationKey.name(of: entry.key).trimmingPrefix("server."))
        do throws(ServerEntryFlaw) {
            servers.append(try ServerEntry(number: number, value: entry.value, file: source, line: entry.line))
        } catch {
            refuse(entry.line, "\(entry.key)=\(entry.value): \(error.text)")
        }
    }

    private mutating func takePolicy(_ entry: PropertiesText.Entry) {
        do throws(ServerEntryFlaw) {
            try policy.set(entry.key, to: entry.value)
        } catch {
            refuse(entry.line, error.text)
        }
    }

    // MARK: Values together

    private mutating func judgeDeferred(forcesAdminPort: Bool) {
        let values = SettingValues(exchange(&entries, with: [:]))
        var judge = SecurityJudge(values)
        server.security = judge.judge()
        if server.security.auditPath != nil { server.isAudited = true }
        server.administration = HTTPJudge(values: values).adminPort(isForced: forcesAdminPort)
        server.metrics = HTTPJudge(values: values).metricsPorts()
        server.allowsReadOnlyMode = values.flag("readonlymode.enabled")
        server.givesSnapshots = values.flag("admin.snapshot.enabled", default: true)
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
                line, "dynamicConfigFile names the file for the servers, and \(server.name) stands here: write it there"
            )
        }
        let lowest = server.sessionTimeoutMillisecondsMin ?? 2 * server.tickTimeMilliseconds
        let highest = server.sessionTimeoutMillisecondsMax ?? 20 * server.tickTimeMilliseconds
        if lowest > highest {
            let line = max(lineOfKey["minSessionTimeout"] ?? 0, lineOfKey["maxSessionTimeout"] ?? 0)
            refuse(
                line,
                "minSessionTimeout (\(lowest) ms) is above maxSessionTimeout (\(highest) ms); without a line of their own "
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

/// A configuration that cannot be served with; holds everything that is wrong, not only what is wrong first.
package struct ConfigurationError: Error, Equatable, Sendable, CustomStringConvertible {
    /// Never empty; in the order of the file.
    package var problems: [ConfigurationNote]

    package init(problems: [ConfigurationNote]) { self.problems = problems }

    package var description: String { problems.map(\.description).joined(separator: "\n") }
}

/// Something about one line of a configuration file: where, what, and what to do.
package struct ConfigurationNote: Equatable, Sendable, CustomStringConvertible {
    package var file: String
    /// From 1; 0 when the note is about the file as a whole.
    package var line: Int
    package var text: String

    package init(file: String, line: Int, text: String) {
        self.file = file
        self.line = line
        self.text = text
    }

    package var description: String { line > 0 ? "\(file):\(line): \(text)" : "\(file): \(text)" }
}
