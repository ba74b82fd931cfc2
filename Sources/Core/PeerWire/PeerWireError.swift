/// The reason why bytes from a peer are not a valid message. The receiver must close the connection.
package struct PeerWireError: Error, Equatable, Sendable, CustomStringConvertible {
    package enum Reason: Equatable, Sendable {
        /// The message ends before its fields do.
        case tooShort
        case unknownKind(UInt8)
        /// A Boolean or presence flag has an invalid value.
        case badFlag(UInt8)
        case unknownValueKind(UInt8)
        /// A range of slots that ends before it begins.
        case slotOrder
        /// A list, a value or a batch of commands exceeds its limit or the available bytes.
        case countTooLarge(UInt64)
        /// A no-op that has bytes.
        case noOpWithBytes
        /// The number of bytes after the fields differs from the number that the message specifies.
        case payloadByteCount(expected: Int, actual: Int)
        /// The consumer of the message found its payload malformed.
        case badPayload
    }

    package var reason: Reason
    /// The position of the error, in bytes from the start of the message.
    package var offset: Int

    package init(_ reason: Reason, offset: Int) {
        self.reason = reason
        self.offset = offset
    }

    package var description: String {
        let what =
            switch reason {
            case .tooShort: "the message is truncated"
            case .unknownKind(let kind): "unknown message kind \(kind)"
            case .badFlag(let value): "invalid flag value \(value)"
            case .unknownValueKind(let kind): "unknown value kind \(kind)"
            case .slotOrder: "a slot range ends before it begins"
            case .countTooLarge(let count): "count \(count) exceeds the limit"
            case .noOpWithBytes: "a no-op has a payload"
            case .payloadByteCount(let expected, let actual): "the payload has \(actual) bytes instead of \(expected)"
            case .badPayload: "the payload is malformed"
            }
        return "\(what) (offset \(offset))"
    }
}
