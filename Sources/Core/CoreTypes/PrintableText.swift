extension Unicode.Scalar {
    /// False for characters that control a terminal, break a line, reorder text or are invisible.
    package var isPrintable: Bool {
        if isASCII { return value >= 0x20 && value != 0x7F }
        switch properties.generalCategory {
        case .control, .format, .lineSeparator, .paragraphSeparator: return false
        default: return true
        }
    }
}

extension String {
    /// Escapes the characters that are not printable, so that users' text cannot change what an operator sees around it.
    ///
    /// - Parameter layout: the characters to keep anyway, such as the line breaks of preformatted text.
    package func printable(keeping layout: String = "") -> String {
        if utf8.allSatisfy({ (0x20..<0x7F).contains($0) }) { return self }
        var text = ""
        for scalar in unicodeScalars {
            if scalar.isPrintable || layout.unicodeScalars.contains(scalar) {
                text.unicodeScalars.append(scalar)
            } else {
                text += scalar.escaped(asASCII: true)
            }
        }
        return text
    }
}

extension BinaryInteger {
    /// The number in `radix`, with leading zeros if it has fewer than `count` digits.
    package func digits(_ count: Int, radix: Int = 10) -> String {
        let text = String(self, radix: radix)
        return String(repeating: "0", count: Swift.max(0, count - text.count)) + text
    }
}

extension RawSpan {
    /// The bytes as `0x` and two digits each.
    package var hexadecimal: String { "0x" + [UInt8](copying: self).map { $0.digits(2, radix: 16) }.joined() }
}
