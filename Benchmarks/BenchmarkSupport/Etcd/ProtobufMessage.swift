/// A Protocol Buffers message, decoded in place. Supports only varint and length-delimited fields, which are all that
/// etcd uses.
struct ProtobufMessage {
    let bytes: ArraySlice<UInt8>

    /// Appends a length-delimited field.
    static func append(field: UInt64, _ value: some Collection<UInt8>, to bytes: inout [UInt8]) {
        append(field << 3 | 2, to: &bytes)
        append(UInt64(value.count), to: &bytes)
        bytes.append(contentsOf: value)
    }

    /// Appends a varint: seven bits per byte, least significant first, with the high bit set if more bytes follow.
    private static func append(_ number: UInt64, to bytes: inout [UInt8]) {
        var rest = number
        while rest >= 0x80 {
            bytes.append(UInt8(rest & 0x7F) | 0x80)
            rest >>= 7
        }
        bytes.append(UInt8(rest))
    }

    /// Returns the value of a varint field, or zero if the field is absent.
    func number(_ field: UInt64) throws -> UInt64 { try find(tag: field << 3).number }

    /// Returns the bytes or nested message of a field, which are empty if the field is absent.
    func part(_ field: UInt64) throws -> ProtobufMessage {
        ProtobufMessage(bytes: bytes[try find(tag: field << 3 | 2).range])
    }

    private func find(tag wanted: UInt64) throws -> (number: UInt64, range: Range<Int>) {
        var position = bytes.startIndex
        while position < bytes.endIndex {
            let tag = try readNumber(at: &position)
            guard tag & 7 == 0 || tag & 7 == 2 else {
                throw BenchmarkError("a protobuf message has a field of an unsupported wire type")
            }
            let number = try readNumber(at: &position)
            let length = tag & 7 == 2 ? Int(clamping: number) : 0
            guard length <= bytes.endIndex - position else {
                throw BenchmarkError("a protobuf message has a truncated field")
            }
            if tag == wanted { return (number, position..<position + length) }
            position += length
        }
        return (0, position..<position)
    }

    private func readNumber(at position: inout Int) throws -> UInt64 {
        var number: UInt64 = 0
        var shift: UInt64 = 0
        while position < bytes.endIndex, shift < 64 {
            let byte = bytes[position]
            position += 1
            number |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return number }
            shift += 7
        }
        throw BenchmarkError("a protobuf message has an unterminated varint")
    }
}
