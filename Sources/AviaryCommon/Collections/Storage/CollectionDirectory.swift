internal import ZooKeeperWire

/// The parent of a collection's records, or of the entries of an index. A missing parent has no children.
struct CollectionDirectory {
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

    func value(of row: ViewedPage.Row, in page: ViewedPage) -> ZnodeValue {
        ZnodeValue(path: path(of: EncodedKey(bytes: page.name(of: row))), data: page.data(of: row))
    }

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
        let page = try await rows(bounds, limit: limit, descending: descending, in: reader).page
        return page.rows.map { value(of: $0, in: page) }
    }

    /// The names and data of some children. `end` is the last name, unless the range has ended before the limit.
    nonisolated(nonsending) func rows(_ bounds: NameBounds, limit: Int, descending: Bool, in reader: any ZnodeReader)
        async throws -> (page: ViewedPage, end: EncodedKey?)
    {
        // The reader reports an invalid limit.
        guard let view = reader.view, limit > 0 else {
            let names = try await names(bounds, limit: limit, descending: descending, in: reader)
                .map(EncodedKey.init(name:))
            let found = zip(names, try await reader.find(names.map(path(of:)))).filter { $1 != nil }
            let page = ViewedPage(children: found.map { ($0.bytes, $1.map(ViewedZnode.init)) })
            return (page, names.count == limit ? names.last : nil)
        }
        let range = ChildRange(
            after: bounds.after, before: bounds.before, limit: limit, isDescending: descending, detail: .data)
        do throws(any Error) {
            let page = try await view.all(of: path, range, omitsUnreadable: false)
            return (page, page.rows.count == limit ? page.lastName.map(EncodedKey.init(bytes:)) : nil)
        } catch AviaryError.Code.noNode {
            return (ViewedPage(), nil)
        }
    }

    /// Has a row without a name for each name. The row of a child that does not exist has no details.
    nonisolated(nonsending) func rows(named names: [[UInt8]], in reader: any ZnodeReader) async throws -> ViewedPage {
        if let view = reader.view { return try await view.children(named: names, of: path) }
        let values = try await reader.find(names.map { path(of: EncodedKey(bytes: $0)) })
        return ViewedPage(children: values.map { ([], $0.map(ViewedZnode.init)) })
    }

    nonisolated(nonsending) func count(_ bounds: NameBounds, in reader: any ZnodeReader) async throws -> Int {
        guard let view = reader.view else { return try await countNames(bounds, in: reader) }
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

extension ViewedZnode {
    /// Only its data is valid.
    fileprivate init(_ value: ZnodeValue) {
        self.init(data: value.data, children: ChildSet(createCount: 0, count: 0, digest: 0), stat: Stat())
    }
}

extension ZnodeReader {
    /// Like a cast, without its search.
    fileprivate var view: ReadView? { Self.self == ReadView.self ? unsafeBitCast(self, to: ReadView.self) : nil }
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
