internal import CoreTypes
internal import ZooKeeperWire

/// The stored data of one part of a range. It decodes each record when that is asked for.
///
/// It is not generic, because unspecialized code would look up its metadata for each record.
struct RecordRows {
    /// `position` is the name of the index entry, or the primary key.
    typealias Place = (name: EncodedKey, position: EncodedKey)

    /// A record that a query must examine, because it cannot be decoded, or disagrees with its name or its entry.
    struct Unusual {
        /// The name of the entry, or of the record if there is no index.
        let position: EncodedKey
        let record: ZnodeValue
        let entry: ZnodeValue?
    }

    private let layout: CollectionLayout
    private let query: RecordQuery
    /// Nil if `children` are the records themselves.
    private let index: Int?
    private let children: ViewedPage
    /// For each child, the record that it names.
    private var names: [EncodedKey?] = []
    /// One row for each of `names` that is not nil.
    private var records = ViewedPage()
    private var decoder: RecordDecoder
    private var nextChild = 0
    private var nextRecord = 0
    /// The last name, or nil at the end of the range.
    let end: EncodedKey?

    var count: Int { children.rows.count }

    private init(
        _ children: ViewedPage, end: EncodedKey?, _ query: RecordQuery, index: Int?, _ layout: CollectionLayout
    ) {
        self.children = children
        self.end = end
        self.query = query
        self.index = index
        self.layout = layout
        decoder = RecordDecoder(layout)
    }

    /// Reads the children of the records' parent or of an index, and the records that those name.
    nonisolated(nonsending) static func read(
        _ query: RecordQuery, index: Int?, after: EncodedKey?, count: Int, _ layout: CollectionLayout,
        in reader: any ZnodeReader
    ) async throws -> RecordRows {
        let parent = index.map { layout.entries[$0] } ?? layout.records
        let bounds = query.bounds.following(after, descending: query.isDescending)
        let (children, end) = try await parent.rows(bounds, limit: count, descending: query.isDescending, in: reader)
        var rows = RecordRows(children, end: end, query, index: index, layout)
        guard index != nil else { return rows }
        rows.names = children.rows.map { EncodedKey(entryData: children.data(of: $0)) }
        rows.records = try await layout.records.rows(named: rows.names.compactMap { $0?.bytes }, in: reader)
        return rows
    }

    /// Calls `body` with the next usual records until it returns false. It stops early after an unusual one, which it returns.
    @inline(__always)
    mutating func decode<Record>(_ schema: RecordSchema<Record>, _ body: (Record, Place) -> Bool) -> Unusual? {
        while nextChild < count {
            let child = children.rows[nextChild]
            nextChild += 1
            guard let index else {
                guard
                    let record = decoder.decode(Record.self, child.data, in: children.bytes)
                        ?? (try? schema.decode(layout.records.value(of: child, in: children))),
                    case let key = schema.key(record), hasName(child, key)
                else { return unusual(record: child) }
                if body(record, (key, key)) { continue } else { break }
            }
            guard let (name, row) = nextNamedRecord() else { continue }
            let position = EncodedKey(bytes: children.name(of: child))
            guard
                let record = decoder.decode(Record.self, row.data, in: records.bytes)
                    ?? (try? schema.decode(value(of: row, named: name))),
                schema.key(record) == name,
                let first = schema.firstEntry(of: record, named: name, having: position, in: index, for: query)
            else { return unusual(entry: child, of: index, naming: name, row) }
            if first == position, !body(record, (name, position)) { break }
        }
        return nil
    }

    private func hasName(_ child: ViewedPage.Row, _ name: EncodedKey) -> Bool {
        children.bytes.span.bytes.extracting(child.name).equals(name.bytes.span.bytes)
    }

    /// The record that the last entry names, if it exists.
    private mutating func nextNamedRecord() -> (name: EncodedKey, row: ViewedPage.Row)? {
        guard let name = names[nextChild - 1] else { return nil }
        let row = records.rows[nextRecord]
        nextRecord += 1
        return row.details == nil ? nil : (name, row)
    }

    private func value(of record: ViewedPage.Row, named name: EncodedKey) -> ZnodeValue {
        ZnodeValue(path: layout.records.path(of: name), data: records.data(of: record))
    }

    private func unusual(record: ViewedPage.Row) -> Unusual {
        let value = layout.records.value(of: record, in: children)
        return Unusual(position: EncodedKey(bytes: children.name(of: record)), record: value, entry: nil)
    }

    private func unusual(entry: ViewedPage.Row, of index: Int, naming name: EncodedKey, _ record: ViewedPage.Row)
        -> Unusual
    {
        Unusual(
            position: EncodedKey(bytes: children.name(of: entry)),
            record: value(of: record, named: name),
            entry: layout.entries[index].value(of: entry, in: children))
    }
}
