/// A JSON value for output. This type has no parser.
package enum JSONValue: Sendable {
    case text(String)
    case number(UInt64)
    case signed(Int64)
    case real(Double)
    case flag(Bool)
    case list([JSONValue])
    case object([(name: String, value: JSONValue)])
    case none

    fileprivate func append(to bytes: inout [UInt8]) {
        switch self {
        case .text(let text): appendQuoted(text, to: &bytes)
        case .number(let number): bytes += "\(number)".utf8
        case .signed(let number): bytes += "\(number)".utf8
        case .real(let number): bytes += (number.isFinite ? "\(number)" : "null").utf8
        case .flag(let flag): bytes += (flag ? "true" : "false").utf8
        case .none: bytes += "null".utf8
        case .object(let members): appendObject(members, to: &bytes)
        case .list(let values):
            bytes.append(UInt8(ascii: "["))
            for (index, value) in values.enumerated() {
                if index > 0 { bytes += ", ".utf8 }
                value.append(to: &bytes)
            }
            bytes.append(UInt8(ascii: "]"))
        }
    }
}

/// Returns a JSON object on one line, with its members in the given order.
package func jsonObject(_ members: [(name: String, value: JSONValue)]) -> String {
    var bytes: [UInt8] = []
    bytes.reserveCapacity(512)
    appendObject(members, to: &bytes)
    return String(decoding: bytes, as: UTF8.self)
}

private func appendObject(_ members: [(name: String, value: JSONValue)], to bytes: inout [UInt8]) {
    bytes.append(UInt8(ascii: "{"))
    for (index, member) in members.enumerated() {
        if index > 0 { bytes += ", ".utf8 }
        appendQuoted(member.name, to: &bytes)
        bytes += ": ".utf8
        member.value.append(to: &bytes)
    }
    bytes.append(UInt8(ascii: "}"))
}

private func appendQuoted(_ text: String, to bytes: inout [UInt8]) {
    bytes.append(UInt8(ascii: "\""))
    for byte in text.utf8 {
        switch byte {
        case UInt8(ascii: "\""), UInt8(ascii: "\\"): bytes += [UInt8(ascii: "\\"), byte]
        case UInt8(ascii: "\n"): bytes += "\\n".utf8
        case 0..<0x20, 0x7F: bytes += "\\u00\(byte < 16 ? "0" : "")\(String(byte, radix: 16))".utf8
        default: bytes.append(byte)
        }
    }
    bytes.append(UInt8(ascii: "\""))
}
