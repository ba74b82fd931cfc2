public import FoundationEssentials

/// A key that `RecordCollection.keys` can return. All of the library's key types conform, and a `RawRepresentable` type needs no code.
public protocol DecodableKey: OrderedKey {
    /// Creates the key that has an encoding, or returns nil if there is none.
    init?(encodedKey: EncodedKey)
}

extension DecodableKey where Self: RawRepresentable, RawValue: DecodableKey {
    /// Decodes the raw value.
    public init?(encodedKey: EncodedKey) {
        guard let rawValue = RawValue(encodedKey: encodedKey) else { return nil }
        self.init(rawValue: rawValue)
    }
}

extension DecodableKey {
    /// Accepts a decoded value only if it has exactly this encoding, so that the decoders can be lenient.
    fileprivate init?(_ candidate: Self?, matching encodedKey: EncodedKey) {
        guard let candidate, candidate.encodedKey == encodedKey else { return nil }
        self = candidate
    }
}

extension DecodableKey where Self: FixedWidthInteger {
    /// Decodes an integer.
    public init?(encodedKey: EncodedKey) {
        let digits = encodedKey.bytes.dropFirst()
        let isNegative = encodedKey.bytes.first ?? 0 < UInt8(ascii: "a")
        let text =
            isNegative
            ? "-" + String(utf8: digits.map { UInt8(ascii: "0") &+ UInt8(ascii: "9") &- $0 })
            : String(utf8: Array(digits))
        self.init(Self(text), matching: encodedKey)
    }
}

extension Int: DecodableKey {}
extension Int8: DecodableKey {}
extension Int16: DecodableKey {}
extension Int32: DecodableKey {}
extension Int64: DecodableKey {}
extension UInt: DecodableKey {}
extension UInt8: DecodableKey {}
extension UInt16: DecodableKey {}
extension UInt32: DecodableKey {}
extension UInt64: DecodableKey {}

extension Bool: DecodableKey {
    /// Decodes a Boolean.
    public init?(encodedKey: EncodedKey) { self.init(encodedKey.name) }
}

extension String: DecodableKey {
    /// Decodes escaped text.
    public init?(encodedKey: EncodedKey) {
        var text: [UInt8] = []
        var rest = encodedKey.bytes[...]
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "."), rest.starts(with: "~~".utf8) {
                text.append(UInt8(ascii: "/"))
                rest = rest.dropFirst(2)
            } else if byte == UInt8(ascii: "%") || byte == UInt8(ascii: "~") {
                text.append(UInt8(hexadecimal: rest.prefix(2)))
                rest = rest.dropFirst(2)
            } else if byte != UInt8(ascii: "$") {
                text.append(byte)
            }
        }
        self.init(String(utf8: text), matching: encodedKey)
    }
}

extension UUID: DecodableKey {
    /// Decodes a UUID.
    public init?(encodedKey: EncodedKey) { self.init(UUID(uuidString: encodedKey.name), matching: encodedKey) }
}

extension Double: DecodableKey {
    /// Decodes a number.
    public init?(encodedKey: EncodedKey) {
        let bits = UInt64(encodedKey.name, radix: 16).map { $0 >> 63 == 1 ? $0 & ~(1 << 63) : ~$0 }
        self.init(bits.map(Double.init(bitPattern:)), matching: encodedKey)
    }
}

extension Date: DecodableKey {
    /// Decodes a time.
    public init?(encodedKey: EncodedKey) {
        guard let seconds = Double(encodedKey: encodedKey) else { return nil }
        self.init(timeIntervalSinceReferenceDate: seconds)
    }
}

extension Data: DecodableKey {
    /// Decodes bytes.
    public init?(encodedKey: EncodedKey) {
        let digits = encodedKey.bytes
        let bytes = stride(from: 0, to: digits.count - 1, by: 2).map { UInt8(hexadecimal: digits[$0...$0 + 1]) }
        self.init(Data(bytes), matching: encodedKey)
    }
}

extension KeyTuple: DecodableKey where First: DecodableKey, repeat each Rest: DecodableKey {
    private struct InvalidPart: Error {}

    /// Decodes a tuple whose parts are not tuples themselves.
    public init?(encodedKey: EncodedKey) {
        guard let parts = try? Self.parts(of: encodedKey) else { return nil }
        self.init(KeyTuple(parts.0, repeat each parts.1), matching: encodedKey)
    }

    /// The parts of the key; nil if one of them is a tuple itself.
    public var parts: (First, repeat each Rest)? {
        guard let parts = try? Self.parts(of: encodedKey) else { return nil }
        return (parts.0, repeat each parts.1)
    }

    private static func parts(of key: EncodedKey) throws -> (First, (repeat each Rest)) {
        var names = key.bytes.split(separator: EncodedKey.separator)[...]
        func next<Part: DecodableKey>(_ type: Part.Type) throws -> Part {
            guard let name = names.popFirst(), let part = Part(encodedKey: EncodedKey(bytes: Array(name))) else {
                throw InvalidPart()
            }
            return part
        }
        return (try next(First.self), (repeat try next((each Rest).self)))
    }
}

extension UInt8 {
    /// Any other text than two digits in upper case gives an arbitrary value.
    fileprivate init(hexadecimal digits: ArraySlice<UInt8>) {
        self = digits.reduce(0) {
            $0 << 4 | ($1 &- ($1 < UInt8(ascii: "A") ? UInt8(ascii: "0") : UInt8(ascii: "A") - 10))
        }
    }
}
