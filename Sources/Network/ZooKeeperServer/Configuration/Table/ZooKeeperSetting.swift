/// One row of the table that gives each of ZooKeeper's keys and system properties exactly one class.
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

    /// Without the prefix `zookeeper.`. A name that ends in `*` stands for all keys that begin with the rest.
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
    /// The values that ask for the missing behavior. The others describe what the server does anyway.
    enum Trigger: Sendable {
        case anyValue
        case value(String)
        /// A Java class matches by its simple name.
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
    /// Ignoring it would drop a protection, so it is refused on an existing data directory too.
    var isProtection = false
    var cause: String
    var remedy: String

    /// Follows `key=value`.
    var message: String { "is not supported: \(cause); \(remedy)" }
}
