/// One row of the table that classifies each of ZooKeeper's configuration keys and system properties as honored,
/// ignored or unsupported.
///
/// The parser takes its decisions from this table, and the manual's page on ZooKeeper's settings is generated from it.
struct ZooKeeperSetting: Sendable {
    enum Treatment: Sendable {
        /// - Parameter note: for the manual; how the setting differs from ZooKeeper's, if it does.
        case honored(ConfigurationKey, note: String)
        /// Ignoring it changes neither access, identity nor availability.
        case ignored(reason: String)
        case unsupported(UnsupportedSetting)
    }

    /// The keys that this row covers, without the prefix `zookeeper.`. A name that ends in `*` covers all keys that
    /// begin with the text before the `*`.
    let names: [String]
    let treatment: Treatment

    /// - Parameter names: separated by spaces.
    init(_ names: String, _ treatment: Treatment) {
        self.names = names.split(whereSeparator: \.isWhitespace).map(String.init)
        self.treatment = treatment
    }

    static let all = HonoredSettings.rows + IgnoredSettings.rows + UnsupportedSettings.rows

    /// An exact name takes precedence over a `*`, and a longer prefix over a shorter one.
    static func treatment(of name: String) -> Treatment? {
        byName[name] ?? byName[families.first { name.hasPrefix($0.dropLast()) } ?? name]
    }

    private static let byName = Dictionary(
        uniqueKeysWithValues: all.flatMap { row in row.names.map { ($0, row.treatment) } })
    private static let families = byName.keys.filter { $0.hasSuffix("*") }.sorted { $0.count > $1.count }
}

/// A setting that would change access, identity or availability if it were ignored.
struct UnsupportedSetting: Sendable {
    /// The values of a setting that ask for behavior that Aviary lacks. Any other value describes what Aviary does
    /// anyway, and is accepted.
    enum Trigger: Sendable {
        case anyValue
        case value(String)
        /// Any value except the listed ones. A Java class name matches a listed name even if it has a package prefix.
        case otherThan([String])

        func matches(_ value: String) -> Bool {
            let value = value.lowercased()
            return switch self {
            case .anyValue: !value.isEmpty
            case .value(let trigger): value == trigger
            case .otherThan(let harmless):
                !value.isEmpty
                    && !harmless.map { $0.lowercased() }.contains { value == $0 || value.hasSuffix("." + $0) }
            }
        }
    }

    var trigger: Trigger
    /// The setting has an effect only if one of these keys is enabled; always, if there are none.
    var onlyWith: [String] = []
    /// Whether ignoring the setting would weaken security. Such a setting is an error even on an existing data
    /// directory, where other unsupported settings are only warnings.
    var isProtection = false
    var cause: String
    var remedy: String

    /// The text that follows `key=value` in the error or warning.
    var message: String { "is not supported: \(cause); \(remedy)" }
}
