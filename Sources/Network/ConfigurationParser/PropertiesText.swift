import FoundationEssentials
import TypedText

/// The format of `java.util.Properties`, in which ZooKeeper's configuration files are written.
///
/// A line is `key = value` or `key: value`. `#` and `!` start a comment. A backslash at the end of a line continues it
/// on the next. `\t`, `\n`, `\r`, `\f` and `\uXXXX` are escapes, and a backslash before any other character yields that
/// character. Java also accepts `key value`. Such entries are flagged, because a comment that lacks its `#` looks the
/// same.
struct PropertiesText {
    struct Entry: Equatable {
        /// The line on which the entry begins, from 1.
        var line: Int
        var key: String
        var value: String
        /// Whether `=` or `:` separated the key from the value.
        var hasSeparator = true
    }

    /// In file order; a key may appear twice.
    private(set) var entries: [Entry] = []

    /// Java reads these files as ISO 8859-1, so that encoding is valid too.
    ///
    /// - Throws: for UTF-16, and for a file that has the mark of UTF-8 but is not.
    init(parsing bytes: [UInt8]) throws(NotUTF8) {
        if let text = try? String(typed: bytes) {
            self.init(parsing: text)
        } else if let text = String(bytes: bytes, encoding: .isoLatin1), !text.contains("\0"), !text.hasPrefix("ï»¿") {
            self.init(parsing: text)
        } else {
            throw NotUTF8()
        }
    }

    init(parsing text: String) {
        var pending = ""
        var firstLine = 0
        var lineNumber = 0
        // Split only at CR and LF. Unicode's other line breaks must not end a line, because in a comment written in
        // another encoding their bytes are ordinary letters.
        let lines = text.split(omittingEmptySubsequences: false) { $0 == "\n" || $0 == "\r" || $0 == "\r\n" }
        for rawLine in lines {
            lineNumber += 1
            let line = rawLine.drop(while: { $0 == " " || $0 == "\t" || $0 == "\u{C}" })
            if pending.isEmpty {
                guard let first = line.first, first != "#", first != "!" else { continue }
                firstLine = lineNumber
            }
            let trailingBackslashes = line.reversed().prefix(while: { $0 == "\\" }).count
            if trailingBackslashes % 2 == 1 {
                pending += line.dropLast()
                // An empty `pending` means that no entry is being continued, so store a space if nothing precedes the
                // backslash.
                if pending.isEmpty { pending = " " }
                continue
            }
            add(pending + line, line: firstLine)
            pending = ""
        }
        if !pending.isEmpty { add(pending, line: firstLine) }
    }

    private mutating func add(_ logicalLine: String, line: Int) {
        var rest = Substring(logicalLine)
        let key = PropertiesText.take(&rest) { $0 == "=" || $0 == ":" || $0 == " " || $0 == "\t" || $0 == "\u{C}" }
        rest = rest.drop(while: { $0 == " " || $0 == "\t" })
        let hasSeparator = rest.first == "=" || rest.first == ":"
        if hasSeparator { rest = rest.dropFirst() }
        rest = rest.drop(while: { $0 == " " || $0 == "\t" })
        var value = PropertiesText.take(&rest) { _ in false }
        while let last = value.last, last == " " || last == "\t" { value.removeLast() }
        entries.append(Entry(line: line, key: key, value: value, hasSeparator: hasSeparator))
    }

    /// Reads up to the first unescaped character for which `ends` is true, and resolves escapes.
    private static func take(_ rest: inout Substring, until ends: (Character) -> Bool) -> String {
        var result = ""
        while let character = rest.first {
            if ends(character) { break }
            rest.removeFirst()
            guard character == "\\", let escaped = rest.popFirst() else {
                result.append(character)
                continue
            }
            switch escaped {
            case "t": result.append("\t")
            case "n": result.append("\n")
            case "r": result.append("\r")
            case "f": result.append("\u{C}")
            case "u":
                let digits = rest.prefix(4)
                if digits.count == 4, let scalar = UInt32(digits, radix: 16).flatMap(Unicode.Scalar.init) {
                    rest.removeFirst(4)
                    result.unicodeScalars.append(scalar)
                } else {
                    result.append("u")
                }
            default: result.append(escaped)
            }
        }
        return result
    }
}
