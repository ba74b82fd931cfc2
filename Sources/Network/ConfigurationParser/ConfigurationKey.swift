import ReplicaEngine
internal import ZooKeeperServer

/// The declaration of a configuration key, or of several that belong together: the name, the class, and how a value is
/// validated and stored.
///
/// The manual's page on ZooKeeper's settings is generated from these declarations.
struct ConfigurationKey: Sendable {
    enum Treatment: Sendable {
        /// One of ZooKeeper's keys that takes effect. The manual shows the note, on how it differs from ZooKeeper's.
        case honored(note: String)
        /// A key that ZooKeeper does not have.
        case own
        /// Ignoring it changes neither access, identity nor availability.
        case ignored(reason: String)
        case unsupported(UnsupportedSetting)
    }

    /// Without the prefix `zookeeper.`. A name that ends in `*` covers all keys that begin with the text before it.
    let names: [String]
    let treatment: Treatment
    /// A key that takes effect has exactly one of the two readers.
    let eachLine: LineReader?
    let atEnd: FinalReader?

    /// - Parameter names: separated by spaces.
    private init(_ names: String, _ treatment: Treatment, eachLine: LineReader? = nil, atEnd: FinalReader? = nil) {
        self.names = names.split(whereSeparator: \.isWhitespace).map(String.init)
        (self.treatment, self.eachLine, self.atEnd) = (treatment, eachLine, atEnd)
    }

    static func honored(_ names: String, _ reader: LineReader, note: String = "") -> Self {
        Self(names, .honored(note: note), eachLine: reader)
    }

    static func honored(_ names: String, atEnd reader: FinalReader, note: String = "") -> Self {
        Self(names, .honored(note: note), atEnd: reader)
    }

    static func own(_ names: String, _ reader: LineReader) -> Self { Self(names, .own, eachLine: reader) }

    static func own(_ names: String, atEnd reader: FinalReader) -> Self { Self(names, .own, atEnd: reader) }

    static func ignored(_ names: String, _ reason: String) -> Self { Self(names, .ignored(reason: reason)) }

    static func unsupported(_ names: String, _ setting: UnsupportedSetting) -> Self {
        Self(names, .unsupported(setting))
    }
}

/// The table of all keys.
extension ConfigurationKey {
    /// The `atEnd` readers run in this order, so each can use what the earlier ones have stored.
    static let all: [Self] = Array(
        [
            GeneralSettings.keys, SecuritySettingsParser.keys, TLSKeyFamily.keys, HTTPSettingsParser.keys,
            RequestSettings.keys, IgnoredSettings.keys, UnsupportedSettings.keys,
        ].joined())

    private static let byName = Dictionary(uniqueKeysWithValues: all.flatMap { key in key.names.map { ($0, key) } })
    private static let families = byName.keys.filter { $0.hasSuffix("*") }.sorted { $0.count > $1.count }

    /// The declaration of a key. An exact name takes precedence over a `*`, and a longer prefix over a shorter one.
    static func find(_ key: String) -> Self? {
        let name = name(of: key)
        // The cluster stores the policy's lines as they are written, so these keys cannot have the prefix.
        if name != key, ClusterPolicy.knows(name) { return nil }
        return byName[name] ?? byName[families.first { name.hasPrefix($0.dropLast()) } ?? name]
    }

    /// The key without the `zookeeper.` prefix that it has as a system property.
    static func name(of key: String) -> String { String(key.trimmingPrefix("zookeeper.")) }

    /// Whether a key has Aviary's prefix, in any case.
    static func isOwn(_ key: String) -> Bool { name(of: key).lowercased().hasPrefix("aviary.") }

    /// The supported key that the fewest insertions and deletions of letters turn this one into.
    static func nearestName(to key: String) -> String {
        let wanted = Array(name(of: key).lowercased().prefix(200))
        let distance = { (name: String) in Array(name.lowercased()).difference(from: wanted).count }
        return supportedNames.min { distance($0) < distance($1) } ?? ""
    }

    /// The sorted names of all keys that take effect, for messages. The TLS keys are abbreviated to `ssl.*`.
    static var supportedNames: [String] {
        let names = all.filter { $0.eachLine != nil || $0.atEnd != nil }.flatMap(\.names).map { name in
            name.firstRange(of: "ssl.").map { "\(name[..<$0.upperBound])*" } ?? name
        }
        return Set(names).sorted()
    }
}

/// Validates and stores each line that sets a key, as the line is parsed.
struct LineReader: Sendable {
    typealias Store<Value> = @Sendable (inout ConfigurationFile, Value) -> Void

    let read: Store<PropertiesText.Entry>
    private(set) var allowsProperty = false
    private(set) var allowsDynamicFile = false

    static func entry(_ read: @escaping Store<PropertiesText.Entry>) -> Self { Self(read: read) }

    /// - Parameter meaning: what the error message asks for if the value is empty.
    static func text(_ meaning: String, _ store: @escaping Store<String?>) -> Self {
        .entry { file, entry in
            let value = file.text(entry, meaning)
            store(&file, value)
        }
    }

    /// - Parameter meaning: what the error message asks for if the value is invalid.
    static func number(_ range: ClosedRange<Int>, _ meaning: String, _ store: @escaping Store<Int>) -> Self {
        .entry { file, entry in if let value = file.integer(entry, range, meaning) { store(&file, value) } }
    }

    /// As in ZooKeeper, any value other than `true` is false, so that existing ZooKeeper configuration files stay
    /// valid. The warning catches a typo that would silently disable a feature.
    static func flag(_ store: @escaping Store<Bool>) -> Self {
        .entry { file, entry in
            let value = entry.value.lowercased()
            if value != "true", value != "false" {
                file.warn(
                    entry.line,
                    "\(entry.key)=\(entry.value) is neither true nor false; it is treated as false, as in ZooKeeper")
            }
            store(&file, value == "true")
        }
    }

    /// Accepts the key as a system property, too.
    var orProperty: Self { Self(read: read, allowsProperty: true) }

    /// Accepts the key in the dynamic configuration file, too.
    var orDynamicFile: Self { Self(read: read, allowsDynamicFile: true) }
}

/// Validates and stores the final value of a key after the last line, when all other keys are known. The key may also
/// be a system property. Several names in one declaration are read in order, so the last one that is set wins.
struct FinalReader: Sendable {
    typealias Store<Value> = @Sendable (inout ServerConfiguration, Value) -> Void

    let read: @Sendable (inout ServerConfiguration, SettingValues, _ names: [String]) -> Void

    /// For a key that only qualifies other keys, whose readers consult it. If none does, the key causes a warning.
    static let consulted = Self { _, _, _ in }

    static func values(_ read: @escaping Store<SettingValues>) -> Self {
        Self { server, values, _ in read(&server, values) }
    }

    static func text(_ store: @escaping Store<String>) -> Self {
        Self { server, values, names in for value in names.compactMap(values.text) { store(&server, value) } }
    }

    static func number(_ range: ClosedRange<Int>, _ store: @escaping Store<Int>) -> Self {
        Self { server, values, names in
            for value in names.compactMap({ values.number($0, range) }) { store(&server, value) }
        }
    }

    static func flag(default usual: Bool = false, _ store: @escaping Store<Bool>) -> Self {
        Self { server, values, names in for name in names { store(&server, values.flag(name, default: usual)) } }
    }
}
