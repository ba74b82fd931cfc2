internal import ReplicaEngine
internal import Synchronization
internal import ZooKeeperWire

extension MetadataStore: ChangeFeedSource {
    /// Returns the transactions after `zxid` that changed the znode at `path` or its descendants, from this replica's
    /// journal. ``StoreOptions/feedRetentionSeconds`` enables the feed.
    public func changes(under path: String, after zxid: Int64) -> ChangeFeed {
        ChangeFeed(self, path: path, after: zxid) { position in
            if self.isClosed.load(ordering: .acquiring) { throw AviaryError.closed }
            var page: ChangePage
            do {
                let request = ChangePageRequest(path: Array(path.utf8), after: position)
                page = try self.driver.journal?.page(request, identities: nil) ?? ChangePage(.disabled)
            } catch {
                throw AviaryError(.directoryNotUsable, "\(error)")
            }
            // A job interrupts the driver's batching, so ask only when the feed does not advance.
            if page.position == position, let reason = try await self.onEngine({ engine, _ in engine.stopReason }) {
                throw AviaryError(.stopped, reason)
            }
            page.history = self.driver.history
            return page
        }
    }
}
