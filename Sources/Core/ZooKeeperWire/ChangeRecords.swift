package import CoreTypes

extension ClusterID {
    /// Names the sequence of this cluster's zxids, without revealing the ID to clients. Zero stands for an unknown history.
    package var history: Int64 { Int64(bitPattern: mixedBits(mixedBits(value.high) ^ value.low) | 1) }
}

/// A position in the change feed. It means the same at every replica.
package struct FeedPosition: Equatable, Sendable {
    /// Every transaction up to this zxid has been read.
    package var zxid: Int64
    /// The number of changes of the next zxid that have been read, including those that the reader was not shown.
    package var offset: Int32

    package init(zxid: Int64, offset: Int32 = 0) { (self.zxid, self.offset) = (zxid, offset) }
}

/// A request for the changes at and below a path that follow a position.
package struct ChangePageRequest: Equatable, Sendable {
    package var path: [UInt8]
    package var position: FeedPosition

    package init(path: [UInt8], after position: FeedPosition) { (self.path, self.position) = (path, position) }

    package init(from reader: inout JuteReader) throws(JuteError) {
        path = [UInt8](copying: try reader.requiredString())
        position = FeedPosition(zxid: try reader.int64(), offset: try reader.int32())
    }

    package func encode(into builder: ByteBuilder) {
        builder.append(juteBytes: path)
        builder.append(bigEndian: position.zxid)
        builder.append(bigEndian: position.offset)
    }
}

/// The reply to a `ChangePageRequest`.
package struct ChangePage: Equatable, Sendable {
    package enum Status: Int32, Sendable {
        case ok
        /// The replica lacks the changes that follow the requested position. `position` is the oldest one that it has.
        case tooOld
        /// The replica records no changes.
        case disabled
    }

    package var status: Status
    /// The position for the next request.
    package var position: FeedPosition
    /// The last zxid that the replica has applied.
    package var newestZxid: Int64
    /// Encoded `ChangeRecord`s.
    package var records: [UInt8] = []
    /// See `ClusterID.history`. A page without it has 0.
    package var history: Int64 = 0

    package init(_ status: Status, position: FeedPosition = FeedPosition(zxid: 0), newestZxid: Int64 = 0) {
        (self.status, self.position, self.newestZxid) = (status, position, newestZxid)
    }

    package init(from reader: inout JuteReader) throws(JuteError) {
        let code = try reader.int32()
        guard let known = Status(rawValue: code) else { throw JuteError(.unreasonableCount(code), offset: 0) }
        status = known
        position = FeedPosition(zxid: try reader.int64(), offset: try reader.int32())
        newestZxid = try reader.int64()
        records = [UInt8](copying: try reader.string())
        if reader.remaining > 0 { history = try reader.int64() }
    }

    package func encode(into builder: ByteBuilder) {
        builder.append(bigEndian: status.rawValue)
        builder.append(bigEndian: position.zxid)
        builder.append(bigEndian: position.offset)
        builder.append(bigEndian: newestZxid)
        builder.append(juteBytes: records)
        if history != 0 { builder.append(bigEndian: history) }
    }
}

/// One change of one znode.
package struct ChangeRecord: Equatable, Sendable {
    package enum Kind: UInt8, Sendable {
        case created = 1
        case deleted, dataChanged, accessChanged
    }

    package var zxid: Int64
    package var time: Int64
    package var kind: Kind
    package var path: String
    /// The new ACL, if the change sets one and the reader may see it.
    package var acl: ACL?
    /// Nil for a deletion.
    package var stat: Stat?
    package var data: [UInt8]?

    package init(from reader: inout JuteReader) throws(JuteError) {
        zxid = try reader.int64()
        time = try reader.int64()
        let code = try reader.byte()
        guard let known = Kind(rawValue: code) else {
            throw JuteError(.unreasonableCount(Int32(code)), offset: reader.offset)
        }
        kind = known
        path = unsafe try reader.string().withUnsafeBytes { unsafe String(decoding: $0, as: UTF8.self) }
        if let bytes = try reader.buffer() {
            var list = JuteReader(bytes)
            acl = bytes.byteCount == 0 ? .worldAnyoneAll : try ACL(from: &list)
        }
        guard kind != .deleted else { return }
        stat = try Stat(from: &reader)
        if let bytes = try reader.buffer() { data = [UInt8](copying: bytes) }
    }
}

/// A reader's place in the change feed. It joins the parts of a transaction that spans several pages.
package struct FeedCursor: Sendable {
    package private(set) var position: FeedPosition
    /// From `offset` on: the encoded changes that were received but not taken.
    private var bytes: [UInt8] = []
    private var offset = 0

    package init(after zxid: Int64) { position = FeedPosition(zxid: zxid) }

    /// Takes the page that was requested for `position`.
    package mutating func add(_ page: ChangePage) {
        if offset == bytes.count {
            bytes = page.records
        } else {
            bytes.removeFirst(offset)
            bytes += page.records
        }
        (position, offset) = (page.position, 0)
    }

    /// The zxid of the next change, if all of its transaction has been received.
    package var nextZxid: Int64? {
        guard bytes.count - offset >= 8 else { return nil }
        let bytes = bytes
        let zxid = unsafe bytes.span.bytes.integer(bigEndianAt: offset, Int64.self)
        return zxid <= position.zxid ? zxid : nil
    }

    /// Decodes the next change. After an error, the cursor stays before that change.
    package mutating func takeChange() throws(JuteError) -> ChangeRecord {
        let bytes = bytes
        var reader = unsafe JuteReader(bytes.span.bytes)
        _ = try reader.bytes(offset)
        let change = try ChangeRecord(from: &reader)
        offset = reader.offset
        return change
    }

    /// Adds a page, and returns the transactions that it completes. None is empty.
    package mutating func advance(over page: ChangePage) throws(JuteError) -> [ArraySlice<ChangeRecord>] {
        add(page)
        var transactions: [ArraySlice<ChangeRecord>] = []
        while let zxid = nextZxid {
            var changes: ArraySlice<ChangeRecord> = []
            while nextZxid == zxid { changes.append(try takeChange()) }
            transactions.append(changes)
        }
        return transactions
    }
}
