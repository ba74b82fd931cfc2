internal import ZooKeeperWire

/// A range of the keys of a ``RecordCollection`` or a ``RecordIndex``.
public struct KeyRange<Key: OrderedKey>: Sendable {
    var names = NameBounds()

    /// Selects the keys that satisfy all given bounds. `from` and `through` are inclusive, and the others exclusive.
    public init(from: Key? = nil, after: Key? = nil, through: Key? = nil, before: Key? = nil) {
        names.narrow(after: from?.encodedKey.lowerBound, before: through?.encodedKey.upperBound)
        names.narrow(after: after?.encodedKey.upperBound, before: before?.encodedKey.lowerBound)
    }

    private init(prefix: EncodedKey) { names.narrow(after: prefix.lowerBound, before: prefix.upperBound) }

    /// The keys that are also in another range, such as those with a prefix after a marker.
    public func clamped(to other: KeyRange) -> KeyRange {
        var both = self
        both.names.narrow(after: other.names.after, before: other.names.before)
        return both
    }

    /// All keys.
    public static var all: KeyRange { KeyRange() }

    /// One key.
    public static func equal(to key: Key) -> KeyRange { KeyRange(prefix: key.encodedKey) }

    /// The tuples with this first part.
    public static func prefix<First, each Rest>(_ first: First) -> KeyRange
    where Key == KeyTuple<First, repeat each Rest> {
        KeyRange(prefix: first.encodedKey)
    }

    /// The tuples with these first two parts.
    public static func prefix<First, Second: OrderedKey, each Rest: OrderedKey>(_ first: First, _ second: Second)
        -> KeyRange
    where Key == KeyTuple<First, Second, repeat each Rest> {
        KeyRange(prefix: first.encodedKey.followed(by: second.encodedKey))
    }

    /// The strings that start with some text.
    public static func starting(with text: String) -> KeyRange where Key == String { KeyRange(after: [], text: text) }

    /// The tuples whose first part starts with some text.
    public static func starting<each Rest: OrderedKey>(with text: String) -> KeyRange
    where Key == KeyTuple<String, repeat each Rest> {
        KeyRange(after: [], text: text)
    }

    /// The tuples with this first part, whose second part starts with some text.
    public static func prefix<First, each Rest: OrderedKey>(_ first: First, startingWith text: String) -> KeyRange
    where Key == KeyTuple<First, String, repeat each Rest> {
        KeyRange(after: first.encodedKey.bytes + [EncodedKey.separator], text: text)
    }

    private init(after parts: [UInt8], text: String) {
        let start = parts + text.encodedKey.bytes.filter { $0 != UInt8(ascii: "$") }
        guard !start.isEmpty else { return }
        // No character's encoding reaches "~~". After a dot, those bytes would turn the dot into a slash.
        names.narrow(after: EncodedKey(bytes: start).lowerBound, before: start + "~~".utf8)
    }
}

/// The exclusive bounds of a range of znode names.
struct NameBounds {
    private(set) var after: [UInt8]?
    private(set) var before: [UInt8]?

    mutating func narrow(after: [UInt8]?, before: [UInt8]?) {
        if let after, self.after?.precedes(after) != false { self.after = after }
        if let before, self.before.map(before.precedes) != false { self.before = before }
    }

    /// The part that follows a name in a listing.
    func following(_ name: EncodedKey?, descending: Bool) -> NameBounds {
        var rest = self
        rest.narrow(after: descending ? nil : name?.bytes, before: descending ? name?.bytes : nil)
        return rest
    }
}

/// These bounds enclose exactly the key itself and the tuples that begin with it. No encoding contains the byte 127.
extension EncodedKey {
    fileprivate var lowerBound: [UInt8] { bytes.dropLast() + [bytes[bytes.count - 1] - 1, 127] }
    fileprivate var upperBound: [UInt8] { bytes + [Self.separator, 127] }
}
