internal import ZooKeeperWire

/// An entry of an index, compared with the record that it names.
struct IndexEntry<Record: Codable & Sendable> {
    enum Verdict {
        /// The record has this entry. `entries` are the names of all that it has in this index, in order.
        case current(Record, entries: [EncodedKey])
        /// The record does not exist.
        case dangling
        /// This program gives the record other keys.
        case different
        case unreadable(any Error)
    }

    /// What the zxids say about an entry that differs from its record.
    enum Cause {
        /// The entry was made from the record's present data, so its writer had another key function.
        case changedKey
        /// The collection is marked for repair, or the entry is in a stand-in, or is older than the record's znode.
        case leftover
        case unknown
    }

    let name: EncodedKey
    let path: String
    let recordName: EncodedKey?
    let record: ZnodeValue?
    let verdict: Verdict
    private let isOfStandIn: Bool

    init(
        _ entry: ZnodeValue, named name: EncodedKey, record value: ZnodeValue?, in number: Int,
        _ schema: RecordSchema<Record>
    ) {
        self.name = name
        path = entry.path
        isOfStandIn = schema.layout.isStandIn(number)
        record = value
        recordName = value == nil ? nil : entry.data.map(EncodedKey.init(bytes:))
        guard let value, let recordName else {
            verdict = .dangling
            return
        }
        do {
            let record = try schema.decode(value)
            let entries = schema.entries(of: record, named: recordName, in: number)
            verdict = entries.contains(name) ? .current(record, entries: entries) : .different
        } catch {
            verdict = .unreadable(error)
        }
    }

    nonisolated(nonsending) static func resolve(
        _ entries: [ZnodeValue], in number: Int, _ schema: RecordSchema<Record>, _ reader: any ZnodeReader
    ) async throws -> [IndexEntry] {
        let layout = schema.layout
        let names = entries.map { EncodedKey(entryData: $0.data) }
        let records = try await layout.records.rows(named: names.compactMap { $0?.bytes }, in: reader)
        var rows = records.rows[...]
        return zip(entries, names).map { entry, name in
            let record = name.flatMap { name in
                records.znode(of: rows.removeFirst()).map {
                    ZnodeValue(path: layout.records.path(of: name), data: $0.data)
                }
            }
            return IndexEntry(entry, named: EncodedKey(name: entry.name), record: record, in: number, schema)
        }
    }

    nonisolated(nonsending) func cause(_ layout: CollectionLayout, _ reader: any ZnodeReader) async throws -> Cause {
        guard !isOfStandIn, let record, let stat = try await reader.stat(record.path),
            let zxid = try await reader.stat(path)?.modifiedZxid
        else { return .leftover }
        if zxid == stat.modifiedZxid { return .changedKey }
        if try await reader.find(layout.paths.repairMark) != nil || zxid < stat.createdZxid { return .leftover }
        return zxid > stat.modifiedZxid ? .changedKey : .unknown
    }
}
