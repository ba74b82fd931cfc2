internal import ZnodeTree
internal import ZooKeeperWire

extension MetadataStore {
    /// Watches a znode, which need not exist.
    ///
    /// The watch is set when this returns: a change that a later read does not show will be told. The events of a
    /// change are there before the write that caused it returns.
    ///
    /// - Throws: `AviaryError`: `badArguments` for what can be no path, `closed`.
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
