internal import ZooKeeperWire

/// The parent of a collection's records, or of the entries of an index. A missing parent has no children.
struct CollectionDirectory {
    /// A child without its path, which only errors need.
    struct Row {
        let name: EncodedKey
        let data: [UInt8]?
    }

    let path: String
    let bytes: [UInt8]
    /// The path and a slash.
    private let prefix: [UInt8]

    init(_ path: String) {
        self.path = path
        bytes = Array(path.utf8)
        prefix = bytes + [UInt8(ascii: "/")]
    }

    func bytes(of child: EncodedKey) -> [UInt8] {
        Array(unsafeUninitializedCapacity: prefix.count + child.bytes.count) { buffer, count in
            count = buffer[buffer.initialize(fromContentsOf: prefix)...].initialize(fromContentsOf: child.bytes)
        }
    }

    func path(of child: EncodedKey) -> String { String(utf8: prefix, child.bytes) }

    func value(of row: Row) -> ZnodeValue { ZnodeValue(path: path(of: row.name), data: row.data) }

    nonisolated(nonsending) func names(
        _ bounds: NameBounds = NameBounds(), limit: Int, descending: Bool = false, in reader: any ZnodeReader
    ) async throws -> [String] {
        do throws(any Error) {
            return try await reader.childNames(
                of: path, after: bounds.after.map(String.init(utf8:)), before: bounds.before.map(String.init(utf8:)),
                limit: limit, descending: descending)
        } catch AviaryError.Code.noNode {
            return []
        }
    }

    nonisolated(nonsending) func values(
        _ bounds: NameBounds = NameBounds(), limit: Int, descending: Bool = false, in reader: any ZnodeReader
    ) async throws -> [ZnodeValue] {
        try await rows(bounds, limit: limit, descending: descending, in: reader).rows.map(value)
    }

    /// `end` is the last name, unless the range has ended before the limit.
    nonisolated(nonsending) func rows(_ bounds: NameBounds, limit: Int, descending: Bool, in reader: any ZnodeReader)
        async throws -> (rows: [Row], end: EncodedKey?)
    {
        // The reader reports an invalid limit.
        guard let view = reader as? ReadView, limit > 0 else {
            let names = try await names(bounds, limit: limit, descending: descending, in: reader)
                .map(EncodedKey.init(name:))
            return (try await rows(named: names, in: reader).compactMap { $0 }, names.count == limit ? names.last : nil)
        }
        let range = ChildRange(
            after: bounds.after, before: bounds.before, limit: limit, isDescending: descending, detail: .data)
        do throws(any Error) {
            let rows = try await view.all(of: path, range, omitsUnreadable: false).children.map { name, znode in
                Row(name: EncodedKey(bytes: name), data: znode?.data)
            }
            return (rows, rows.count == limit ? rows.last?.name : nil)
        } catch AviaryError.Code.noNode {
            return ([], nil)
        }
    }

    /// Has nil for each child that does not exist.
    nonisolated(nonsending) func rows(named names: [EncodedKey], in reader: any ZnodeReader) async throws -> [Row?] {
        let data =
            if let view = reader as? ReadView {
                try await view.data(ofChildren: names.map { $0.bytes }, of: path)
            } else {
                try await reader.find(names.map(path(of:))).map { $0.map { $0.data } }
            }
        return zip(names, data).map { name, data in data.map { Row(name: name, data: $0) } }
    }

    nonisolated(nonsending) func count(_ bounds: NameBounds, in reader: any ZnodeReader) async throws -> Int {
        guard let view = reader as? ReadView else { return try await countNames(bounds, in: reader) }
        if bounds.after == nil, bounds.before == nil { return try await view.stat(path)?.childCount ?? 0 }
        do throws(any Error) {
            return try await view.childCount(of: path, in: ChildRange(after: bounds.after, before: bounds.before))
        } catch AviaryError.Code.noNode {
            return 0
        }
    }

    private nonisolated(nonsending) func countNames(_ bounds: NameBounds, in reader: any ZnodeReader) async throws
        -> Int
    {
        let pageCount = 4_096
        var rest = bounds
        var count = 0
        while true {
            let names = try await names(rest, limit: pageCount, in: reader)
            count += names.count
            guard names.count == pageCount else { return count }
            rest = rest.following(names.last.map(EncodedKey.init(name:)), descending: false)
        }
    }
}

extension EncodedKey {
    init(name: String) { self.init(bytes: Array(name.utf8)) }

    /// The record that an index entry names; nil if its data is not a znode name.
    init?(entryData data: [UInt8]?) {
        guard let data, !data.isEmpty, !data.contains(UInt8(ascii: "/")) else { return nil }
        let isPlain = data[0] != UInt8(ascii: ".") && data.allSatisfy { (32..<127).contains($0) }
        guard isPlain || (try? ("/" + String(utf8: data)).checkPath()) != nil else { return nil }
        self.init(bytes: data)
    }
}
