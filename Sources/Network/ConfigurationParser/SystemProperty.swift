internal import ZooKeeperServer

/// A setting that ZooKeeper reads from the JVM, given as `-Dname=value`.
package struct SystemProperty: Equatable, Sendable {
    package var name: String
    package var value: String
    /// The property's origin, for messages: `-D` or an environment variable.
    package var source: String

    /// Without `=` the value is empty, as in Java.
    package init(_ text: String, source: String) {
        let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        name = String(parts[0])
        value = parts.count > 1 ? String(parts[1]) : ""
        self.source = source
    }

    /// Extracts the `-D` options from JVM flags that use shell quoting.
    package static func all(in flags: String, source: String) -> [SystemProperty] {
        words(of: flags).filter { $0.hasPrefix("-D") }.map { SystemProperty(String($0.dropFirst(2)), source: source) }
    }

    /// The properties of the environment and of `-D` options, in the order in which zkServer.sh passes them to Java.
    package static func all(options: [String], environment: (String) -> String?) -> [SystemProperty] {
        ["SERVER_JVMFLAGS", "JVMFLAGS"].flatMap { all(in: environment($0) ?? "", source: $0) }
            + options.map { SystemProperty($0, source: "-D") }
    }

    /// Splits each `-Dname=value` of a command line, because the parser would take `-Dname` for the option's name.
    package static func separate(in arguments: ArraySlice<String>) -> [String] {
        let options = arguments.prefix { $0 != "--" }
        return options.flatMap { $0.hasPrefix("-D") && $0 != "-D" ? ["-D", String($0.dropFirst(2))] : [$0] }
            + arguments.dropFirst(options.count)
    }

    /// Whether ZooKeeper reads this setting from a property without the prefix `zookeeper.`.
    static func isUnprefixed(_ name: String) -> Bool {
        ["jute.maxbuffer", SecuritySettings.jaasKey, "readonlymode.enabled"].contains(name)
            || name.hasPrefix("znode.container.")
    }

    /// Whether this is a ZooKeeper server property, other than those for logging and JMX.
    var isOfServer: Bool {
        let others = [
            "zookeeper.log.", "zookeeper.root.", "zookeeper.console.", "zookeeper.tracelog.", "zookeeper.jmx.",
        ]
        return Self.isUnprefixed(name) || name.hasPrefix("zookeeper.") && !others.contains { name.hasPrefix($0) }
    }

    private static func words(of text: String) -> [String] {
        var (words, word, quote): ([String], String?, Character?) = ([], nil, nil)
        for character in text {
            if character == quote {
                quote = nil
            } else if quote == nil, character == "\"" || character == "'" {
                (quote, word) = (character, word ?? "")
            } else if quote == nil, character.isWhitespace {
                if let word { words.append(word) }
                word = nil
            } else {
                word = (word ?? "") + String(character)
            }
        }
        return words + (word.map { [$0] } ?? [])
    }
}
