import AviaryClient

/// Recognizes the typed collections that a restore touches, and protects their metadata.
///
/// A collection that exists keeps its catalog and cursors, because running programs rely on its versions and indexes.
struct RestoredCollections {
    private struct Catalogs {
        /// Nil if the server has none.
        var present: IndexCatalog?
        /// Nil if the restore does not include it.
        var saved: IndexCatalog?
        /// False if both catalogs are empty, which any znode can be.
        var isCollection: Bool
    }

    private let client: ZooKeeperClient
    private let server: ServerOptions
    private var catalogs: [String: Catalogs] = [:]

    init(_ client: ZooKeeperClient, _ server: ServerOptions) {
        self.client = client
        self.server = server
    }

    /// Removes the znodes that must not be restored, and the differences that must stay. Pages must be passed in order.
    mutating func filter(_ page: [SavedZnode], _ differences: [SubtreeComparison.Difference]) async throws
        -> (page: [SavedZnode], differences: [SubtreeComparison.Difference])
    {
        var kept: [(SavedZnode, SubtreeComparison.Difference)] = []
        for (znode, difference) in zip(page, differences) {
            for collection in CollectionMarks.candidates(containing: znode.path) {
                try await note(znode, in: collection)
            }
            if let difference = adjusted(difference, at: znode.path) { kept.append((znode, difference)) }
        }
        return (kept.map(\.0), kept.map(\.1))
    }

    func collections(containing path: String) -> [CollectionPaths] {
        CollectionMarks.candidates(containing: path).filter { catalogs[$0.root]?.isCollection == true }
    }

    private mutating func note(_ znode: SavedZnode, in collection: CollectionPaths) async throws {
        if catalogs[collection.root] == nil {
            let data = try await server.timed { [client] in
                try await CollectionMarks.catalogData(of: collection, in: client)
            }
            let present = data.flatMap(IndexCatalog.init)
            catalogs[collection.root] = Catalogs(present: present, isCollection: present != nil && data != [])
        }
        guard znode.path == collection.catalog, let data = znode.data, !data.isEmpty, let saved = IndexCatalog(data)
        else { return }
        catalogs[collection.root]?.saved = saved
        catalogs[collection.root]?.isCollection = true
    }

    /// Nil if the znode is left out.
    private func adjusted(_ difference: SubtreeComparison.Difference, at path: String) -> SubtreeComparison.Difference?
    {
        let parent = CollectionPaths("/" + path.split(separator: "/").dropLast().joined(separator: "/"))
        // A migration without its cursor starts its pass again.
        if catalogs[parent.root]?.isCollection == true, [parent.repairMark, parent.migrationCursor].contains(path) {
            return nil
        }
        for collection in collections(containing: path) where path.isInSubtree(collection.catalog) {
            guard let known = catalogs[collection.root], let present = known.present else { continue }
            let names = path.utf8.dropFirst(collection.catalog.utf8.count).split(separator: UInt8(ascii: "/"))
            if let index = names.first.map({ String(decoding: $0, as: UTF8.self) }),
                !present.sharesIndex(named: index, with: known.saved ?? present)
            {
                return nil
            }
            // An entry that differs holds a unique key for a present record. The repair decides whether it still should.
            if case .changed(let stat, _, let acl) = difference {
                return acl == nil ? .same : .changed(stat, data: false, acl: acl)
            }
        }
        return difference
    }
}
