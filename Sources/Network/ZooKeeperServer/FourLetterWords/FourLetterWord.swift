/// A plain-text command in the first four bytes of a connection. The server responds in plain text and closes the
/// connection.
package enum FourLetterWord: String, CaseIterable, Sendable {
    /// Liveness check.
    case ruok
    /// Statistics of the server.
    case srvr
    /// Statistics of the server and a list of connections.
    case stat
    /// All metrics, in a machine-readable format.
    case mntr
    /// The server's configuration.
    case conf
    /// The connections in detail.
    case cons
    /// Version and environment.
    case envi
    /// Whether the server is read-only.
    case isro
    /// The sizes of the data and log directories.
    case dirs
    /// How many watches there are.
    case wchs
    /// Watches by session.
    case wchc
    /// Watches by path.
    case wchp
    /// Sessions, and their ephemerals.
    case dump
    /// Resets the statistics of all connections.
    case crst
    /// Resets the statistics of the server.
    case srst

    /// The words that ZooKeeper knows and this server does not answer.
    package static let unsupported = ["gtmk", "hash", "lead", "lsnp", "obsr", "orst", "stmk"]
}

extension FourLetterWord {
    /// ZooKeeper's response to a word that is not in the whitelist.
    static func refusal(of word: String) -> String { "\(word) is not executed because it is not in the whitelist.\n" }

    /// ZooKeeper's response to a word that needs a running replica.
    static let notServing = "This ZooKeeper instance is not currently serving requests\n"

    /// ZooKeeper's response to `isro` from a server that accepts no sessions.
    static let neitherReadOnlyNorWritable = "null"
}

/// Which four-letter words are answered (`4lw.commands.whitelist`).
package struct FourLetterWordSet: Equatable, Sendable {
    /// Bit n stands for the n-th case of `FourLetterWord`.
    private var bits: UInt64

    private init(bits: UInt64) { self.bits = bits }

    package init(_ words: [FourLetterWord]) {
        bits = 0
        for word in words { bits |= FourLetterWordSet.bit(of: word) }
    }

    /// Parses comma-separated words, or `*` for all; nil if a word is unsupported.
    package init?(parsing text: String) {
        var words: [FourLetterWord] = []
        for part in text.split(separator: ",") {
            let name = part.filter { !$0.isWhitespace }
            if name == "*" {
                words = FourLetterWord.allCases
            } else if let word = FourLetterWord(rawValue: name) {
                words.append(word)
            } else {
                return nil
            }
        }
        self.init(words)
    }

    /// The default set. It has no word that changes state or lists sessions and watches.
    package static let standard = FourLetterWordSet([.ruok, .srvr, .stat, .mntr, .envi, .isro, .conf])

    package static let all = FourLetterWordSet(FourLetterWord.allCases)

    package func contains(_ word: FourLetterWord) -> Bool { bits & FourLetterWordSet.bit(of: word) != 0 }

    package var words: [FourLetterWord] { FourLetterWord.allCases.filter(contains) }

    private static func bit(of word: FourLetterWord) -> UInt64 {
        1 << UInt64(FourLetterWord.allCases.firstIndex(of: word) ?? 63)
    }
}
