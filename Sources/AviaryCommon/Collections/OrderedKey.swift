internal import CoreTypes
public import FoundationEssentials

/// A type whose values can be the keys of a ``RecordCollection`` or a ``RecordIndex``.
///
/// Integers, `Double`, `String`, `Data`, `Bool`, `UUID`, `Date` and ``KeyTuple`` conform. Another type conforms by returning the
/// encoding of one of those. A `RawRepresentable` type needs no code.
public protocol OrderedKey: Sendable {
    /// The key as a znode name. It must never change for stored keys.
    var encodedKey: EncodedKey { get }
}

/// A znode name that sorts like the key that it stands for. See the article *CollectionFormat*.
public struct EncodedKey: Hashable, Sendable {
    /// Sorts before every other byte of an encoding.
    static let separator = UInt8(ascii: "#")
    /// Sorts after every encoding. It begins the temporary name of a record whose new primary key is another's old one.
    static let parkingPrefix = Array("~~".utf8)

    var bytes: [UInt8]

    /// The name of the znode.
    public var name: String { String(utf8: bytes) }

    var isParked: Bool { bytes.starts(with: Self.parkingPrefix) }

    init(bytes: [UInt8]) { self.bytes = bytes }

    fileprivate init(magnitude: UInt64, isNegative: Bool) {
        var digitCount = 1
        var rest = magnitude / 10
        while rest > 0 {
            digitCount += 1
            rest /= 10
        }
        let first = isNegative ? UInt8(ascii: "Z") - UInt8(digitCount - 1) : UInt8(ascii: "a") + UInt8(digitCount - 1)
        bytes = Array(repeating: first, count: digitCount + 1)
        rest = magnitude
        for position in (1...digitCount).reversed() {
            let digit = UInt8(rest % 10)
            bytes[position] = UInt8(ascii: "0") + (isNegative ? 9 - digit : digit)
            rest /= 10
        }
    }

    func followed(by next: EncodedKey) -> EncodedKey {
        var joined: [UInt8] = []
        joined.reserveCapacity(bytes.count + 1 + next.bytes.count)
        joined += bytes
        joined.append(Self.separator)
        joined += next.bytes
        return EncodedKey(bytes: joined)
    }
}

/// A key of several parts, ordered by the first part, then the second, and so on.
public struct KeyTuple<First: OrderedKey, each Rest: OrderedKey>: OrderedKey {
    /// The encodings of the parts, joined.
    public let encodedKey: EncodedKey

    /// Creates a key from its parts.
    public init(_ first: First, _ rest: repeat each Rest) {
        var key = first.encodedKey
        for part in repeat each rest { key = key.followed(by: part.encodedKey) }
        encodedKey = key
    }
}

extension OrderedKey where Self: RawRepresentable, RawValue: OrderedKey {
    /// The encoding of the raw value.
    public var encodedKey: EncodedKey { rawValue.encodedKey }
}

extension Int64: OrderedKey {
    /// A letter for the sign and the length, and then the digits. All integer types have the same encoding.
    public var encodedKey: EncodedKey { EncodedKey(magnitude: magnitude, isNegative: self < 0) }
}

extension UInt64: OrderedKey {
    /// The same encoding as that of `Int64`.
    public var encodedKey: EncodedKey { EncodedKey(magnitude: self, isNegative: false) }
}

extension Int: OrderedKey {
    /// The same encoding as that of `Int64`.
    public var encodedKey: EncodedKey { Int64(self).encodedKey }
}

extension Int32: OrderedKey {
    /// The same encoding as that of `Int64`.
    public var encodedKey: EncodedKey { Int64(self).encodedKey }
}

extension Int16: OrderedKey {
    /// The same encoding as that of `Int64`.
    public var encodedKey: EncodedKey { Int64(self).encodedKey }
}

extension Int8: OrderedKey {
    /// The same encoding as that of `Int64`.
    public var encodedKey: EncodedKey { Int64(self).encodedKey }
}

extension UInt: OrderedKey {
    /// The same encoding as that of `Int64`.
    public var encodedKey: EncodedKey { UInt64(self).encodedKey }
}

extension UInt32: OrderedKey {
    /// The same encoding as that of `Int64`.
    public var encodedKey: EncodedKey { UInt64(self).encodedKey }
}

extension UInt16: OrderedKey {
    /// The same encoding as that of `Int64`.
    public var encodedKey: EncodedKey { UInt64(self).encodedKey }
}

extension UInt8: OrderedKey {
    /// The same encoding as that of `Int64`.
    public var encodedKey: EncodedKey { UInt64(self).encodedKey }
}

extension Bool: OrderedKey {
    /// `false` or `true`.
    public var encodedKey: EncodedKey { description.encodedKey }
}

extension String: OrderedKey {
    /// The escaped text. Keys compare by their UTF-8 bytes, without Unicode normalization.
    public var encodedKey: EncodedKey {
        let text = [UInt8](copying: utf8.span.bytes)
        let isPlain = text.allSatisfy { $0 > UInt8(ascii: "%") && $0 < UInt8(ascii: "~") && $0 != UInt8(ascii: "/") }
        if isPlain, text.count > 2 { return EncodedKey(bytes: text) }
        var bytes: [UInt8] = []
        for byte in text {
            switch byte {
            case UInt8(ascii: "/"): bytes += ".~~".utf8
            case ...UInt8(ascii: "%"): bytes += [UInt8(ascii: "%"), digit(byte >> 4), digit(byte & 15)]
            case UInt8(ascii: "~")...: bytes += [UInt8(ascii: "~"), digit(byte >> 4), digit(byte & 15)]
            default: bytes.append(byte)
            }
        }
        if bytes.count <= 2, bytes.allSatisfy({ $0 == UInt8(ascii: ".") }) { bytes.append(UInt8(ascii: "$")) }
        return EncodedKey(bytes: bytes)
    }
}

extension UUID: OrderedKey {
    /// The usual text, in upper case.
    public var encodedKey: EncodedKey { EncodedKey(bytes: Array(uuidString.utf8)) }
}

extension Double: OrderedKey {
    /// Sixteen hexadecimal digits, which keep the full precision. Both zeros are one key, and NaN sorts last.
    public var encodedKey: EncodedKey {
        let bits = self < 0 ? ~bitPattern : bitPattern | 1 << 63
        return EncodedKey(bytes: Array(bits.paddedHexadecimal.utf8))
    }
}

extension Date: OrderedKey {
    /// The encoding of the seconds since 2001.
    public var encodedKey: EncodedKey { timeIntervalSinceReferenceDate.encodedKey }
}

extension Data: OrderedKey {
    /// Two hexadecimal digits per byte.
    public var encodedKey: EncodedKey {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(2 * count)
        for byte in self {
            bytes.append(digit(byte >> 4))
            bytes.append(digit(byte & 15))
        }
        return isEmpty ? "".encodedKey : EncodedKey(bytes: bytes)
    }
}

private func digit(_ value: UInt8) -> UInt8 { value + (value < 10 ? UInt8(ascii: "0") : UInt8(ascii: "A") - 10) }
