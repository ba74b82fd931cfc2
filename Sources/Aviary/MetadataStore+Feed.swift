internal import ReplicaEngine
internal import Synchronization
internal import ZooKeeperWire

extension MetadataStore: ChangeFeedSource {
    /// Returns the transactions after `zxid` that changed the znode at `path` or its descendants, from this replica's
    /// journal. ``StoreOptions/feedRetentionSeconds`` enables the feed.
    public func changes(under path: String, after zxid: Int64) -> ChangeFeed {
        ChangeFeed(self, path: path, after: zxid) { position in
            let (journal, stopReason) = try await self.onEngine { engine, _ in (engine.journal, engine.stopReason) }
            if self.isClosed.load(ordering: .acquiring) { throw AviaryError.closed }
            if let stopReason { throw AviaryError(.stopped, stopReason) }
            do {
                let request = ChangePageRequest(path: Array(path.utf8), after: position)
                return try journal?.page(request, identities: nil) ?? ChangePage(.disabled)
            } catch {
                throw AviaryError(.directoryNotUsable, "\(error)")
            }
        }
    }
}
