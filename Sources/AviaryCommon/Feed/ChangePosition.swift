/// A point in the history of one store or cluster, from which a ``ChangeFeed`` resumes at any replica.
///
/// Unlike a zxid, a position is refused after the store was wiped, restored or imported. It is encoded as an opaque string.
public struct ChangePosition: Hashable, Sendable, Codable, LosslessStringConvertible {
    /// Zero if the server does not report it.
    let history: Int64
    let zxid: Int64

    init(history: Int64, zxid: Int64) { (self.history, self.zxid) = (history, zxid) }

    /// Parses a `description`. Returns nil for any other text.
    public init?(_ description: String) {
        let parts = description.split(separator: "-").compactMap { UInt64($0, radix: 16) }
        guard parts.count == 2, let zxid = Int64(exactly: parts[1]) else { return nil }
        self.init(history: Int64(bitPattern: parts[0]), zxid: zxid)
        guard self.description == description else { return nil }
    }

    /// Decodes a position from a string.
    public init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        guard let position = ChangePosition(try container.decode(String.self)) else {
            throw DecodingError.dataCorruptedError(in: container, debugDescription: "not a position of a change feed")
        }
        self = position
    }

    /// Encodes the position as a string.
    public func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(description)
    }

    /// The text that `aviaryctl watch --from` takes.
    public var description: String {
        "\(UInt64(bitPattern: history).paddedHexadecimal)-\(UInt64(bitPattern: zxid).paddedHexadecimal)"
    }
}

extension UInt64 {
    var paddedHexadecimal: String {
        let digits = String(self, radix: 16)
        return String(repeating: "0", count: 16 - digits.utf8.count) + digits
    }
}
