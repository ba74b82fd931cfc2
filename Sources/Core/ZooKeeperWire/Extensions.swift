package import CoreTypes

/// The extensions that a server supports, as the data of a virtual znode.
package struct ExtensionList: Equatable, Sendable {
    /// This is not a valid path, so no client can create a znode that imitates the list.
    @inlinable package static var path: StaticString { "/zookeeper/extensions/." }

    package var operations: [OpCode]

    package init(_ operations: [OpCode]) { self.operations = operations }

    /// Skips entries that are not numbers.
    package init(data: [UInt8]) {
        operations = data.split(separator: UInt8(ascii: ",")).compactMap {
            Int32(String(decoding: $0, as: UTF8.self)).map { OpCode(rawValue: $0) }
        }
    }

    package var data: [UInt8] { Array(operations.map { "\($0.rawValue)" }.joined(separator: ",").utf8) }
}

/// A request for the children of a znode that follow a name.
package struct ChildPageRequest: Equatable, Sendable {
    /// A server returns at most this many names, whatever the limit.
    package static let countMax = 1_000

    package var path: [UInt8]
    /// Empty for the first page.
    package var after: [UInt8]
    package var limit: Int32

    package init(path: [UInt8], after: [UInt8], limit: Int32) {
        (self.path, self.after, self.limit) = (path, after, limit)
    }

    package init(from reader: inout JuteReader) throws(JuteError) {
        path = [UInt8](copying: try reader.requiredString())
        after = [UInt8](copying: try reader.string())
        limit = try reader.int32()
    }

    package func encode(into builder: ByteBuilder) {
        builder.append(juteBytes: path)
        builder.append(juteBytes: after)
        builder.append(bigEndian: limit)
    }
}

/// The reply to a `ChildPageRequest`.
package struct ChildPage: Equatable, Sendable {
    /// Names are in the order of this many leading bytes. Names that share them are in an arbitrary but fixed order.
    package static let orderedByteCount = 486

    package var names: [[UInt8]]
    package var isLast: Bool

    package init(names: [[UInt8]], isLast: Bool) { (self.names, self.isLast) = (names, isLast) }

    package init(from reader: inout JuteReader) throws(JuteError) {
        names = []
        for _ in 0..<(try reader.vectorCount(elementByteCountMin: 4) ?? 0) {
            names.append([UInt8](copying: try reader.string()))
        }
        isLast = try reader.boolean()
    }

    package func encode(into builder: ByteBuilder) {
        builder.append(juteVectorCount: names.count)
        for name in names { builder.append(juteBytes: name) }
        builder.append(juteBoolean: isLast)
    }
}
