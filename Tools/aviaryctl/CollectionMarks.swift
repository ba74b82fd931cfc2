import AviaryClient
import ToolOutput

/// Marks the typed collections that a command changes. Only the application knows their keys, so it repairs the indexes.
///
/// A collection is marked before the change, in case the command is killed, and again afterwards, in case a repair has
/// run in between.
struct CollectionMarks {
    private let store: any CoordinationStore
    /// By the collection's root.
    private var isMarked: [String: Bool] = [:]

    init(_ store: any CoordinationStore) { self.store = store }

    /// The collection that would have this path as its `records` or `indexes`, as an index, or as a record or an entry.
    static func candidates(containing path: String) -> [CollectionPaths] {
        let names = path.utf8.split(separator: UInt8(ascii: "/")).map { String(decoding: $0, as: UTF8.self) }
        return names.indices.suffix(3).filter {
            names[$0] == CollectionPaths.catalogName
                || names[$0] == CollectionPaths.recordsName && $0 >= names.count - 2
        }.map { CollectionPaths("/" + names[..<$0].joined(separator: "/")) }
    }

    /// The data of a catalog; nil if it is missing or protected.
    static func catalogData(of collection: CollectionPaths, in store: any CoordinationStore) async throws -> [UInt8]? {
        do throws(any Error) {
            return try await store.get(collection.catalog).data ?? []
        } catch AviaryError.Code.noNode, AviaryError.Code.notAuthorized, AviaryError.Code.badArguments {
            return nil
        }
    }

    /// Runs a change of one znode. A mistyped path or an outdated version leaves no mark.
    ///
    /// - Parameters:
    ///   - path: the znode.
    ///   - data: its new data, if it gets any.
    ///   - creates: whether the change needs the znode to be absent.
    ///   - version: the version that the change expects.
    ///   - store: the client or store.
    ///   - change: sends the request.
    static func changing(
        _ path: String, to data: [UInt8]? = nil, creates: Bool = false, version: Int32? = nil,
        in store: any CoordinationStore,
        _ change: () async throws -> Void
    ) async throws {
        guard !candidates(containing: path).isEmpty else { return try await change() }
        var marks = CollectionMarks(store)
        let present = try? await store.exists(path)?.version
        let maySucceed = creates == (present == nil) && version ?? present == present
        if maySucceed { try await marks.begin(at: path, data: data) }
        do {
            try await change()
        } catch {
            await marks.finish()
            throw error
        }
        if !maySucceed { try await marks.begin(at: path, data: data) }
        await marks.finish()
    }

    /// Marks the collection that contains a path. One without indexes and migrations has nothing to repair.
    mutating func begin(at path: String, data: [UInt8]? = nil) async throws {
        for collection in Self.candidates(containing: path) {
            guard let stored = try await Self.catalogData(of: collection, in: store), !stored.isEmpty,
                let catalog = IndexCatalog(stored)
            else { continue }
            await begin([collection])
            guard let data, path.hasPrefix(collection.records + "/") else { continue }
            let version = VersionedJSON(stored: data).version
            guard version != catalog.version else { continue }
            printError(
                """
                aviaryctl: warning: the record counts as version \(version), but its collection has version \(catalog.version); \
                if the data has the current form, set its member \(VersionedJSON.versionName) to \(catalog.version)
                """)
        }
    }

    /// A collection whose root does not exist yet is marked by a later call. `finish` reports a failure.
    mutating func begin(_ collections: [CollectionPaths]) async {
        for root in Set(collections.map(\.root)) where isMarked[root] != true {
            isMarked[root] = (try? await mark(CollectionPaths(root))) != nil
        }
    }

    /// Marks the collections again, and tells the operator. Returns those that are marked.
    @discardableResult
    func finish() async -> [String] {
        var marked: [String] = []
        for collection in isMarked.keys.sorted().map(CollectionPaths.init) {
            let subject = "\(shown(collection.root.utf8)) is a typed collection"
            let effect = "its index queries can miss the changed records until the application calls"
            do {
                try await mark(collection)
                marked.append(collection.root)
                printError(
                    "aviaryctl: \(subject), and is now marked for repair; \(effect) migrate, repair or repairWhenMarked"
                )
            } catch {
                printError(
                    "aviaryctl: warning: \(subject), and could not be marked for repair (\(error)); \(effect) repair")
            }
        }
        return marked
    }

    private func mark(_ collection: CollectionPaths) async throws {
        for isLastTry in [false, false, true] {
            var transaction = Transaction()
            if try await store.exists(collection.repairMark) != nil { transaction.delete(collection.repairMark) }
            // The application must be able to read the mark, whatever its identity. The mark has no data.
            transaction.create(collection.repairMark, [], access: [.readable])
            do throws(any Error) {
                _ = try await store.commit(transaction)
                return
            } catch let error as AviaryError where !isLastTry && [.noNode, .nodeExists].contains(error.code) {
                // A repair or another command came in between.
            }
        }
    }
}
