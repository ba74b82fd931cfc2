package import CoreTypes

/// The children that a transaction saw between two names. It follows the path in a `checkRange` operation (article
/// *ViewFormat*).
package struct RangeCondition: Equatable, Sendable {
    /// The ranges of one multi, and the children in them. These limits bound the time that applying it takes.
    package static let countMax = 64
    package static let childCountMax = 8_192

    /// Exclusive; nil for no bound.
    package var after: [UInt8]?
    package var before: [UInt8]?
    package private(set) var count = 0
    /// The wrapping sum of `hash64` over the names.
    private var digest: UInt64 = 0

    /// A range without children.
    package init(after: [UInt8]?, before: [UInt8]?) { (self.after, self.before) = (after, before) }

    package init(from reader: inout JuteReader) throws(JuteError) {
        after = try reader.copiedBuffer()
        before = try reader.copiedBuffer()
        count = Int(UInt32(bitPattern: try reader.int32()))
        digest = UInt64(bitPattern: try reader.int64())
    }

    package func encode(into builder: ByteBuilder) {
        builder.append(juteBytes: after)
        builder.append(juteBytes: before)
        builder.append(bigEndian: UInt32(clamping: count))
        builder.append(bigEndian: digest)
    }

    /// Whether the bounds select the same children by key as by name, which `checkRange` requires.
    package var hasShortBounds: Bool { max(after?.count ?? 0, before?.count ?? 0) <= ChildPage.orderedByteCount }

    package func contains(_ name: [UInt8]) -> Bool { ChildRange(after: after, before: before).contains(key: name) }

    package mutating func add(_ name: RawSpan) {
        count += 1
        digest &+= hash64(name)
    }
}
