internal import ZooKeeperWire

/// The paths and the declared indexes of a collection, and its reads without regard to the type of its records.
final class CollectionLayout: Sendable {
    let path: String
    let indexes: [IndexDefinition]
    let isEphemeral: Bool
    let acl: ACL
    let records: Directory
    /// Its data is the catalog.
    let catalog: Directory
    /// One for each of `indexes`.
    let entries: [Directory]
    /// The usual catalog, which need not be parsed.
    let complete: (catalog: IndexCatalog, data: [UInt8])
    private let problem: AviaryError?

    /// The path of a parent, in both forms.
    struct Directory {
        let path: String
        let bytes: [UInt8]

        init(_ path: String) { (self.path, bytes) = (path, Array(path.utf8)) }

        func bytes(of child: EncodedKey) -> [UInt8] {
            var full: [UInt8] = []
            full.reserveCapacity(bytes.count + 1 + child.bytes.count)
            full += bytes
            full.append(UInt8(ascii: "/"))
            full += child.bytes
            return full
        }

        func path(of child: EncodedKey) -> String { String(utf8: bytes(of: child)) }
    }

    init(_ path: String, indexes: [IndexDefinition], isEphemeral: Bool, acl: ACL) {
        (self.path, self.indexes, self.isEphemeral, self.acl) = (path, indexes, isEphemeral, acl)
        (records, catalog) = (Directory(path.appendingName("records")), Directory(path.appendingName("indexes")))
        entries = indexes.map { Directory(path.appendingName("indexes/\($0.name)")) }
        let ready = IndexCatalog(ready: indexes)
        complete = (ready, ready.data)
        let reason: String? =
            if (try? path.checkPath()) == nil {
                "its path is not a valid znode path"
            } else if !indexes.allSatisfy(\.hasValidName) || ready.entries.count < indexes.count {
                "its indexes need distinct names of ASCII letters, digits, hyphens and underscores"
            } else {
                isEphemeral && !indexes.isEmpty
                    ? "ephemeral records cannot have indexes; use a tuple as their key" : nil
            }
        problem = reason.map { AviaryError(.badArguments, "\(path.short): invalid collection: \($0)") }
    }

    func check() throws(AviaryError) { if let problem { throw problem } }

    func catalog(from data: [UInt8]?) throws(AviaryError) -> IndexCatalog {
        data == complete.data ? complete.catalog : try IndexCatalog(data ?? [], at: catalog.path)
    }

    /// The position of an index in `indexes`.
    func number(of index: IndexDefinition) throws(AviaryError) -> Int {
        try check()
        if let number = indexes.firstIndex(of: index) { return number }
        throw AviaryError(
            .badArguments,
            """
            \(path.short): this program does not declare the \(index.isUnique ? "unique" : "non-unique") index \
            \(index.name.short); add it with indexed(by:), or remove it with dropIndex
            """)
    }

    /// Like `childValues`. A collection that was never written is empty.
    nonisolated(nonsending) func values(
        of parent: Directory, _ bounds: NameBounds, limit: Int, descending: Bool, in reader: any ZnodeReader
    ) async throws -> [ZnodeValue] {
        try check()
        do throws(any Error) {
            return try await reader.childValues(
                of: parent.path, after: bounds.after.map(String.init(utf8:)),
                before: bounds.before.map(String.init(utf8:)),
                limit: limit, descending: descending)
        } catch AviaryError.Code.noNode {
            return []
        }
    }

    nonisolated(nonsending) func checkReady(_ index: IndexDefinition, in reader: any ZnodeReader) async throws {
        if let stored = try await reader.find(catalog.path) {
            if let entry = try catalog(from: stored.data)[index.name], entry == (index, .ready) { return }
        } else if try await values(of: records, NameBounds(), limit: 1, descending: false, in: reader).isEmpty {
            return
        }
        throw AviaryError(.notReady, "\(path.short): the index \(index.name) is not built; call buildIndexes")
    }

    func mismatch(at path: String) -> AviaryError {
        AviaryError(
            .damaged,
            """
            \(path.short): the index disagrees with its records, because they were changed outside the collection or the \
            index's key has changed; call dropIndex and then buildIndexes
            """)
    }
}
