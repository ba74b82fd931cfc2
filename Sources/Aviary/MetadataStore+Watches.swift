internal import ZnodeTree
internal import ZooKeeperWire

extension MetadataStore {
    /// Watches a znode, which does not have to exist.
    ///
    /// The watch is active when this call returns, so every change is either visible to a subsequent read or reported
    /// as an event. A write's events are queued before that write returns.
    ///
    /// - Throws: `AviaryError`: `badArguments` for an invalid path, `closed`.
    public func watch(_ path: String, _ scope: WatchScope) async throws(AviaryError) -> ZnodeEvents {
        try await watch(path, scope, for: nil)
    }

    func watch(_ path: String, _ scope: WatchScope, for guest: LocalSession?) async throws(AviaryError) -> ZnodeEvents {
        let kind: WatchKind
        switch scope {
        case .nextChange: kind = .data
        case .nextChildrenChange: kind = .child
        case .node: kind = .persistent
        case .subtree: kind = .persistentRecursive
        }
        let firesOnce = scope == .nextChange || scope == .nextChildrenChange
        try path.checkPath()
        let bytes = Array(path.utf8)
        let driver = driver
        let events = ZnodeEvents(owner: self)
        let attachment = try await onEngine { engine, gateway in
            let stream = WatchStream(events, firesOnce: firesOnce)
            if guest?.isOver == true { stream.end(nil) }
            return gateway.watch(bytes, kind, LocalWatch(stream: stream, guest: guest), on: engine)
        }
        events.onEnd {
            _ = driver.perform { engine, gateway in gateway.unwatch(attachment, on: engine) }
        }
        return events
    }
}
