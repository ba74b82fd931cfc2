package import CoreTypes

/// Identifies the set of a znode's children in constant space. A transaction can compute it for uncommitted writes.
package struct ChildSet: Equatable, Sendable {
    /// The number of children ever created, which is the next sequence suffix.
    package var createCount: Int32
    package var count: UInt32
    /// The wrapping sum of `hash64` over the names.
    package var digest: UInt64

    package init(createCount: Int32 = 0, count: UInt32 = 0, digest: UInt64 = 0) {
        self.createCount = createCount
        self.count = count
        self.digest = digest
    }

    init(from reader: inout JuteReader) throws(JuteError) {
        createCount = try reader.int32()
        count = UInt32(bitPattern: try reader.int32())
        digest = UInt64(bitPattern: try reader.int64())
    }

    func encode(into builder: ByteBuilder) {
        builder.append(bigEndian: createCount)
        builder.append(bigEndian: count)
        builder.append(bigEndian: digest)
    }
}

/// Everything that a transaction learned about one znode. It follows the path in a `checkRead` operation (article
/// *ViewFormat*).
package struct ReadCondition: Equatable, Sendable {
    package enum Presence: UInt8, Sendable {
        case absent, persistent, ephemeral
    }

    package enum Content: Equatable, Sendable {
        case unread
        case bytes([UInt8]?)
        /// The data that the command with this zxid wrote.
        case modified(Int64)
    }

    package var presence: Presence
    package var content = Content.unread
    package var children: ChildSet?

    package init(_ presence: Presence) { self.presence = presence }

    package init(from reader: inout JuteReader) throws(JuteError) {
        presence = try reader.choice()
        switch try reader.byte() {
        case 0: content = .unread
        case 1: content = .bytes(try reader.copiedBuffer())
        case 2: content = .modified(try reader.int64())
        case let tag: throw JuteError(.unreasonableCount(Int32(tag)), offset: reader.offset)
        }
        if try reader.boolean() { children = try ChildSet(from: &reader) }
    }

    package func encode(into builder: ByteBuilder) {
        builder.append(bigEndian: presence.rawValue)
        switch content {
        case .unread: builder.append(bigEndian: UInt8(0))
        case .bytes(let data):
            builder.append(bigEndian: UInt8(1))
            builder.append(juteBytes: data)
        case .modified(let zxid):
            builder.append(bigEndian: UInt8(2))
            builder.append(bigEndian: zxid)
        }
        builder.append(juteBoolean: children != nil)
        children?.encode(into: builder)
    }
}

/// An operation of a multi that fails with `badVersion` unless a znode is as a transaction read it.
package struct CheckReadRequest: ~Escapable {
    package let path: RawSpan
    package let condition: ReadCondition

    @_lifetime(copy reader)
    @_lifetime(reader: copy reader)
    package init(from reader: inout JuteReader) throws(JuteError) {
        path = try reader.requiredString()
        condition = try ReadCondition(from: &reader)
    }
}

extension JuteReader {
    @_lifetime(self: copy self)
    mutating func copiedBuffer() throws(JuteError) -> [UInt8]? {
        guard let bytes = try buffer() else { return nil }
        return [UInt8](copying: bytes)
    }

    /// Reads a one-byte enumeration.
    @_lifetime(self: copy self)
    mutating func choice<Choice: RawRepresentable<UInt8>>() throws(JuteError) -> Choice {
        let tag = try byte()
        guard let choice = Choice(rawValue: tag) else {
            throw JuteError(.unreasonableCount(Int32(tag)), offset: offset)
        }
        return choice
    }
}
