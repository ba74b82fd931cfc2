internal import ZooKeeperServer

/// The final value of each configuration key, from which the settings that depend on each other are parsed. It also
/// collects the warnings and errors about those keys.
final class SettingValues {
    /// A value, and where it was given.
    struct Entry: Equatable, Sendable {
        var value: String
        var file: String
        var line: Int
    }

    /// Whether the command line enables the admin port, whatever the file says.
    let forcesAdminPort: Bool
    private let entries: [String: Entry]
    private var unread: Set<String>
    private(set) var warnings: [ConfigurationNote] = []
    private(set) var problems: [ConfigurationNote] = []
    /// Notes about unsupported settings. They are errors on a new data directory, and only warnings on an existing one.
    private(set) var unsupported: [ConfigurationNote] = []

    /// - Parameter entries: by name, without the prefix `zookeeper.`.
    init(_ entries: [String: Entry], forcesAdminPort: Bool) {
        (self.entries, self.forcesAdminPort) = (entries, forcesAdminPort)
        unread = Set(entries.keys.filter { ConfigurationKey.find($0)?.atEnd != nil })
    }

    var keys: [String] { entries.keys.sorted() }

    /// The line on which a key is set; 0 for a system property, and for a key that is not set.
    func line(of key: String) -> Int { entries[key]?.line ?? 0 }

    /// Reports the unsupported settings, and warns about the keys that no parser has read. Call it after all parsers
    /// have run.
    func finish() {
        for key in keys {
            guard case .unsupported(let setting) = ConfigurationKey.find(key)?.treatment, let value = text(key),
                setting.trigger.matches(value)
            else { continue }
            let isActive = setting.onlyWith.contains(where: isEnabled)
            if !isActive, !setting.onlyWith.isEmpty {
                warn(key, "has no effect without \(setting.onlyWith.joined(separator: " or ")); the line is ignored")
            } else if setting.isProtection {
                problems.append(note(key, "\(key)=\(value) \(setting.message)"))
            } else {
                noteUnsupported(key, setting.message)
            }
        }
        for key in unread.sorted() { warn(key, "has no effect with this configuration; the line is ignored") }
    }

    /// Whether a key turns a feature on: it is set to a value other than `false` or `-1`, and a parser has read it. A
    /// key that no parser has read belongs to a port that is disabled, so it enables nothing.
    private func isEnabled(_ key: String) -> Bool {
        !unread.contains(key) && !["false", "-1"].contains(text(key)?.lowercased() ?? "false")
    }

    // MARK: Values

    /// The value of a key, which is marked as read; nil if the key is not set or its value is empty.
    func text(_ key: String) -> String? {
        unread.remove(key)
        return entries[key].flatMap { $0.value.isEmpty ? nil : $0.value }
    }

    /// The Boolean value of a key. As in ZooKeeper, every value other than `true` is false. For an `aviary.` key, a
    /// value other than `true` or `false` is an error.
    func flag(_ key: String, default usual: Bool = false) -> Bool {
        guard let value = text(key)?.lowercased() else { return usual && entries[key] == nil }
        if value != "true", value != "false" {
            if key.hasPrefix("aviary.") { refuse(key, "must be true or false, not \(value)") }
            warn(key, "is neither true nor false; it is treated as false, as in ZooKeeper")
        }
        return value == "true"
    }

    func number(_ key: String, _ range: ClosedRange<Int>) -> Int? {
        guard let word = text(key) else { return nil }
        let number = word.lowercased().hasPrefix("0x") ? Int(word.dropFirst(2), radix: 16) : Int(word)
        if let number, range.contains(number) { return number }
        refuse(key, "must be a number from \(range.lowerBound) to \(range.upperBound), not \(word)")
        return nil
    }

    func list(_ key: String, outOf known: [String]) -> [String]? {
        guard let words = text(key)?.split(whereSeparator: { $0 == "," || $0.isWhitespace }).map(String.init) else {
            return nil
        }
        let others = words.filter { !known.contains($0) }
        if !others.isEmpty { warn(key, "has unsupported values, which are ignored: \(others.joined(separator: ", "))") }
        return words.filter(known.contains)
    }

    // MARK: Notes

    /// Records a warning about a key. A duplicate is dropped, because the parsers of two ports may read the same key.
    func warn(_ key: String, _ text: String) {
        let note = note(key, "\(key) \(text)")
        if !warnings.contains(note) { warnings.append(note) }
    }

    func refuse(_ key: String, _ text: String) {
        let note = note(key, "\(key) \(text)")
        if !problems.contains(note) { problems.append(note) }
    }

    func noteUnsupported(_ key: String, _ text: String) {
        unsupported.append(note(key, "\(key)=\(entries[key]?.value ?? "") \(text)"))
    }

    private func note(_ key: String, _ text: String) -> ConfigurationNote {
        ConfigurationNote(file: entries[key]?.file ?? "", line: line(of: key), text: text)
    }
}
