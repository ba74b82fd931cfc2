/// A JSON value for output. Objects keep their members in the order given.
package enum JSONValue: Sendable {
    case text(String)
    case number(UInt64)
    case signed(Int64)
    /// Infinities and NaN are written as `null`.
    case real(Double)
    case flag(Bool)
    case list([JSONValue])
    case object([(name: String, value: JSONValue)])
    /// JSON text that an encoder has produced.
    case encoded(String)
    case none

    /// The white space between the elements of lists and objects.
    package enum Layout: Sendable {
        /// One line, without spaces.
        case compact
        /// One line, with a space after each comma and colon.
        case line
        /// One element per line, indented by two spaces per level.
        case indented
    }

    /// The value as JSON text.
    package func formatted(_ layout: Layout = .line) -> String {
        var writer = JSONWriter(layout: layout)
        writer.bytes.reserveCapacity(512)
        writer.append(self)
        return String(decoding: writer.bytes, as: UTF8.self)
    }
}

/// Formats one object on one line.
package func jsonObject(_ members: [(name: String, value: JSONValue)]) -> String {
    JSONValue.object(members).formatted()
}

private struct JSONWriter {
    let layout: JSONValue.Layout
    var bytes: [UInt8] = []
    var depth = 0

    mutating func append(_ value: JSONValue) {
        switch value {
        case .text(let text): append(quoting: text)
        case .number(let number): bytes += "\(number)".utf8
        case .signed(let number): bytes += "\(number)".utf8
        case .real(let number): bytes += (number.isFinite ? "\(number)" : "null").utf8
        case .flag(let flag): bytes += (flag ? "true" : "false").utf8
        case .none: bytes += "null".utf8
        case .encoded(let text):
            for byte in text.utf8 {
                if byte == UInt8(ascii: "\n") { breakLine() } else { bytes.append(byte) }
            }
        case .list(let values):
            append(values, between: "[", and: "]") { writer, value in writer.append(value) }
        case .object(let members):
            append(members, between: "{", and: "}") { writer, member in
                writer.append(quoting: member.name)
                writer.bytes += (writer.layout == .compact ? ":" : ": ").utf8
                writer.append(member.value)
            }
        }
    }

    private mutating func append<Element>(
        _ elements: [Element], between opening: Unicode.Scalar, and closing: Unicode.Scalar,
        _ appendElement: (inout JSONWriter, Element) -> Void
    ) {
        bytes.append(UInt8(ascii: opening))
        depth += 1
        for (index, element) in elements.enumerated() {
            if index > 0 { bytes += (layout == .line ? ", " : ",").utf8 }
            breakLine()
            appendElement(&self, element)
        }
        depth -= 1
        if !elements.isEmpty { breakLine() }
        bytes.append(UInt8(ascii: closing))
    }

    private mutating func breakLine() {
        guard layout == .indented else { return }
        bytes.append(UInt8(ascii: "\n"))
        bytes += repeatElement(UInt8(ascii: " "), count: 2 * depth)
    }

    /// Escapes all unprintable characters, so that users' text cannot control a terminal.
    private mutating func append(quoting text: String) {
        bytes.append(UInt8(ascii: "\""))
        defer { bytes.append(UInt8(ascii: "\"")) }
        if text.utf8.allSatisfy({ $0 >= 0x20 && $0 < 0x7F && $0 != UInt8(ascii: "\"") && $0 != UInt8(ascii: "\\") }) {
            return bytes += text.utf8
        }
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"", "\\": bytes += [UInt8(ascii: "\\"), UInt8(ascii: scalar)]
            case "\n": bytes += "\\n".utf8
            case "\r": bytes += "\\r".utf8
            case "\t": bytes += "\\t".utf8
            case _ where scalar.isPrintable: UTF8.encode(scalar) { bytes.append($0) }
            default:
                for unit in scalar.utf16 { bytes += "\\u\(String(0x10000 + Int(unit), radix: 16).dropFirst())".utf8 }
            }
        }
    }
}
