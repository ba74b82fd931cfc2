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

    /// Whether this is a ZooKeeper server property, other than those for logging and JMX.
    var isOfServer: Bool {
        let others = [
            "zookeeper.log.", "zookeeper.root.", "zookeeper.console.", "zookeeper.tracelog.", "zookeeper.jmx.",
        ]
        let unprefixed = ["jute.maxbuffer", SecuritySettings.jaasKey, "readonlymode.enabled"]
        return unprefixed.contains(name) || name.hasPrefix("znode.container.")
            || name.hasPrefix("zookeeper.") && !others.contains { name.hasPrefix($0) }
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
