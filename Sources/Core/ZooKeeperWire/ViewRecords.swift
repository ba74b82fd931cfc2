package import CoreTypes

extension ErrorCode {
    @inlinable package static var viewExpired: ErrorCode { ErrorCode(rawValue: -7_020) }

    /// Whether a check of a transaction fails with this error if its read is out of date.
    package var isConflict: Bool { self == .badVersion || self == .noNode }
}

/// The tree at one zxid.
package protocol ViewSource: AnyObject {
    var zxid: Int64 { get }
    /// Returns nil if the znode does not exist.
    func znode(at path: [UInt8], wantsData: Bool) throws(ViewFailure) -> ViewedZnode?
    /// Returns the start of a range. The work and the size of a page are bounded, so even an empty page can continue.
    func children(of path: [UInt8], in range: ChildRange) throws(ViewFailure) -> ViewedPage
}

package enum ViewFailure: Error, Equatable, Sendable {
    case refused(ErrorCode)
    case expired(ViewEnding)
    /// The store could not be read.
    case fault(String)
    /// The source is remote. The caller lets it fetch the response, and repeats the call.
    case notFetched
    /// The read needs a Stat that an uncommitted predecessor changes. The caller waits for it, and starts a new attempt.
    case uncommitted
}

/// Why a view has ended.
package enum ViewEnding: UInt8, Sendable {
    case closed = 1
    case lifetime, memory, treeReplaced, quotaCount, storeFault, connectionLost
}

/// The reply to `openView`.
package struct OpenedView: Equatable, Sendable {
    package var id: Int64
    package var zxid: Int64
    /// See `ClusterID.history`.
    package var history: Int64
    /// Whether a commit can use `checkRange`.
    package var checksRanges: Bool

    package init(id: Int64, zxid: Int64, history: Int64, checksRanges: Bool) {
        (self.id, self.zxid, self.history, self.checksRanges) = (id, zxid, history, checksRanges)
    }

    package init(from reader: inout JuteReader) throws(JuteError) {
        id = try reader.int64()
        zxid = try reader.int64()
        history = try reader.int64()
        checksRanges = try reader.boolean()
    }

    package func encode(into builder: ByteBuilder) {
        builder.append(bigEndian: id)
        builder.append(bigEndian: zxid)
        builder.append(bigEndian: history)
        builder.append(juteBoolean: checksRanges)
    }
}

package struct ViewedZnode: Equatable, Sendable {
    /// Nil if the data is null or was not requested.
    package var data: [UInt8]?
    package var children: ChildSet
    package var stat: Stat

    package init(data: [UInt8]?, children: ChildSet, stat: Stat) {
        self.data = data
        self.children = children
        self.stat = stat
    }

    package init(from reader: inout JuteReader) throws(JuteError) {
        data = try reader.copiedBuffer()
        children = try ChildSet(from: &reader)
        stat = try Stat(from: &reader)
    }

    package func encode(into builder: ByteBuilder) {
        builder.append(juteBytes: data)
        children.encode(into: builder)
        stat.encode(into: builder)
    }
}

/// Selects children of a znode by name.
package struct ChildRange: Hashable, Sendable {
    package enum Detail: UInt8, Sendable {
        case names, stats, data
    }

    /// The exclusive bounds; nil for no bound. A `ViewSource` compares them with keys (`KeyName`); see `ChildScan`.
    package private(set) var after: [UInt8]?
    package private(set) var before: [UInt8]?
    package var limit: Int
    package let isDescending: Bool
    package let detail: Detail
    /// Asks for names that tie, in their own order, instead of this range. A source may ignore it, and it is not encoded.
    package var tie: TiedRange?

    package init(
        after: [UInt8]? = nil, before: [UInt8]? = nil, limit: Int = .max, isDescending: Bool = false,
        detail: Detail = .names
    ) {
        self.after = after
        self.before = before
        self.limit = limit
        self.isDescending = isDescending
        self.detail = detail
    }

    package init(from reader: inout JuteReader) throws(JuteError) {
        self.init(
            after: try reader.copiedBuffer().map(KeyName.of), before: try reader.copiedBuffer().map(KeyName.of),
            limit: Int(try reader.int32()),
            isDescending: try reader.boolean(), detail: try reader.choice())
    }

    package func encode(into builder: ByteBuilder) {
        builder.append(juteBytes: after)
        builder.append(juteBytes: before)
        builder.append(bigEndian: Int32(clamping: limit))
        builder.append(juteBoolean: isDescending)
        builder.append(bigEndian: detail.rawValue)
    }

    package func contains(key: [UInt8]) -> Bool {
        after?.precedes(key) != false && before.map(key.precedes) != false
    }

    /// The bound at which the range begins.
    package var start: [UInt8]? { isDescending ? before : after }

    package func isOrdered(_ first: [UInt8], _ second: [UInt8]) -> Bool {
        isDescending ? second.precedes(first) : first.precedes(second)
    }

    /// Drops the part of the range that follows a name. No name contains the bytes 0 and 255.
    package mutating func end(with name: [UInt8]) {
        if isDescending { after = name.lowerNeighbor } else { before = name + [0] }
    }

    /// Drops the part of the range up to and including a key.
    package mutating func advance(past key: [UInt8]) {
        if isDescending { before = key } else { after = key }
    }

    /// Returns the first `limit` distinct names that are in the range, in the range's order.
    package func select(from names: [[UInt8]]) -> [[UInt8]] {
        let sorted = names.filter(contains).sorted(by: isOrdered)
        var selected: [[UInt8]] = []
        for name in sorted where selected.count < limit && name != selected.last { selected.append(name) }
        return selected
    }
}

/// The children whose values `viewValues` reads.
package enum ChildSelection: Equatable, Sendable {
    case range(ChildRange)
    case named([[UInt8]])

    /// A server ignores further names.
    package static let nameCountMax = 512

    package init(from reader: inout JuteReader) throws(JuteError) {
        guard let count = try reader.vectorCount(elementByteCountMin: 4) else {
            self = .range(try ChildRange(from: &reader))
            return
        }
        var names: [[UInt8]] = []
        for _ in 0..<min(count, Self.nameCountMax) { names.append(try reader.copiedBuffer() ?? []) }
        self = .named(names)
    }

    package func encode(into builder: ByteBuilder) {
        switch self {
        case .range(let range):
            builder.append(bigEndian: Int32(-1))
            range.encode(into: builder)
        case .named(let names):
            builder.append(juteVectorCount: names.count)
            for name in names { builder.append(juteBytes: name) }
        }
    }
}
