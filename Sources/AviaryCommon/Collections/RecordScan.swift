internal import FoundationEssentials

/// The place of a record in a ``RecordScan``. Another scan in the same order can continue after it, even in another process.
public struct PageToken: RawRepresentable, Hashable, Codable, Sendable {
    private enum Form: Sendable {
        case text(String)
        /// Most tokens of a scan are never used, so their text is made on demand.
        case place(EncodedKey, order: [UInt8])
    }

    private let form: Form

    /// Text that is safe in a URL. It reveals the record's keys.
    public var rawValue: String {
        switch form {
        case .text(let text): text
        case .place(let position, let order): Data(order + position.bytes).encodedKey.name
        }
    }

    /// Takes any text. A scan throws `badArguments` if it is not a token for its order.
    public init(rawValue: String) { form = .text(rawValue) }

    fileprivate init(_ position: EncodedKey, order: [UInt8]) { form = .place(position, order: order) }

    /// Tokens are equal if their texts are.
    public static func == (first: PageToken, second: PageToken) -> Bool { first.rawValue == second.rawValue }

    /// Hashes the text.
    public func hash(into hasher: inout Hasher) { hasher.combine(rawValue) }

    fileprivate func position(in order: [UInt8]) -> EncodedKey? {
        if case .place(let position, order) = form { return position }
        let digits = Array(rawValue.utf8)
        let bytes = stride(from: 0, to: digits.count, by: 2).compactMap {
            UInt8(String(decoding: digits[$0...].prefix(2), as: UTF8.self), radix: 16)
        }
        guard 2 * bytes.count == digits.count, bytes.starts(with: order) else { return nil }
        return EncodedKey(entryData: Array(bytes.dropFirst(order.count)))
    }
}

/// The records in a range of a ``RecordCollection``, each with the token that continues after it.
///
/// A scan of a store reads each page of up to 128 records from a new view, so it can take any time. A record whose keys change meanwhile
/// can appear twice, or not at all.
public struct RecordScan<Record: Codable & Sendable>: AsyncSequence, Sendable {
    enum Source {
        case store(any TransactionalStore)
        case view(ReadView)
    }

    let reader: CollectionReader<Record>
    let query: RecordQuery
    let start: PageToken?
    let source: Source

    /// An iterator that holds one page.
    public struct Iterator: AsyncIteratorProtocol {
        private let scan: RecordScan
        /// Identifies the key, its version and the direction.
        private let order: [UInt8]
        /// The data of the records that are not decoded yet.
        private var rows: RecordRows?
        /// The rest of a part that has an unusual record.
        private var page = CollectionReader<Record>.Page(capacity: 0)
        private var nextIndex = 0
        /// The next read begins after this name.
        private var position: EncodedKey?
        /// Set when a record needs further reads. The view may have ended, so the scan reads the part again.
        private var eagerCount: Int?
        private var hasEnded = false
        /// The names that the pages so far have examined.
        private var examinedCount = 0

        private var layout: CollectionLayout { scan.reader.schema.layout }

        init(_ scan: RecordScan) {
            self.scan = scan
            let index = scan.query.index.map { "\($0.name).\($0.version)" } ?? ""
            order = Array("\(scan.reader.schema.layout.keyVersion).\(index)\(scan.query.isDescending ? "<" : ">")".utf8)
            position = scan.start?.position(in: order)
        }

        /// Returns the next record, or nil at the end.
        ///
        /// - Throws: `badArguments` for a wrong token; the errors of `RecordCollection.records`.
        public mutating func next(isolation actor: isolated (any Actor)? = #isolation) async throws
            -> (record: Record, token: PageToken)?
        {
            while true {
                if let element = nextDecoded() { return element }
                guard try await refill() else { return nil }
            }
        }

        /// Returns nil if that needs a read.
        private mutating func nextDecoded() -> (record: Record, token: PageToken)? {
            if nextIndex < page.places.count {
                defer { nextIndex += 1 }
                return (page.records[nextIndex], PageToken(page.places[nextIndex].position, order: order))
            }
            guard var part = rows.take() else { return nil }
            var element: (record: Record, token: PageToken)?
            let unusual = part.decode(scan.reader.schema) { record, place in
                element = (record, PageToken(place.position, order: order))
                position = place.position
                return false
            }
            if element != nil {
                rows = part
            } else if unusual != nil {
                eagerCount = part.count
            } else {
                finishPart(at: part.end)
            }
            return element
        }

        /// Reads the next part, and returns false at the end of the range.
        private nonisolated(nonsending) mutating func refill() async throws -> Bool {
            if let count = eagerCount.take() {
                page = try await scan.read { [scan, position] in
                    try await scan.reader.page(scan.query, after: position, count: count, in: $0)
                }
                nextIndex = 0
                finishPart(at: page.end)
                return true
            }
            if !hasEnded { rows = try await readPart() }
            return !hasEnded
        }

        private mutating func finishPart(at end: EncodedKey?) {
            position = end
            hasEnded = end == nil
        }

        private nonisolated(nonsending) mutating func readPart() async throws -> RecordRows {
            guard scan.start == nil || position != nil else {
                throw AviaryError(
                    .badArguments,
                    "\(layout.path.short): the page token is not for this index, version and direction; start without a token"
                )
            }
            if examinedCount >= RecordScan.pageCountMax { await Task.yield() }
            if Task.isCancelled { throw CallLimit.error(layout.path.short) }
            let localCount = Swift.min(Swift.max(examinedCount, RecordScan.firstPageCount), RecordScan.pageCountMax)
            examinedCount += localCount
            return try await scan.read { [scan, position] view in
                // A round trip costs more than a full page.
                let count = view.isRemote ? RecordScan.pageCountMax : localCount
                return try await scan.reader.rows(scan.query, after: position, count: count, in: view)
            }
        }
    }

    /// A caller may stop at any record, so the pages of a local store begin small, and each doubles the records read so far.
    private static var firstPageCount: Int { 25 }
    private static var pageCountMax: Int { 128 }

    private nonisolated(nonsending) func read<Value>(_ body: nonisolated(nonsending) (ReadView) async throws -> Value)
        async throws -> Value
    {
        switch source {
        case .view(let view): try await body(view)
        case .store(let store): try await store.read(.local, body)
        }
    }

    /// Creates an iterator that starts after the scan's token.
    public func makeAsyncIterator() -> Iterator { Iterator(self) }
}
