public import AviaryCommon
internal import CoreTypes
internal import ZooKeeperWire

extension ZooKeeperClient: ChangeFeedSource {
    /// Returns the transactions after `zxid` that changed the znode at `path` or its descendants. The feed continues
    /// across lost connections and expired sessions.
    ///
    /// It includes a change only if both the znode's ACL at that time and its present one let this client read. If the
    /// connected server lacks the changes, the client asks the other servers of its connect string.
    public func changes(under path: String, after zxid: Int64) -> ChangeFeed {
        ChangeFeed(self, path: path, after: zxid, clientPath: { self.chroot.clientPath($0) }) { position in
            let page = try await self.changePage(path, position)
            guard page.status == .tooOld, self.servers.count > 1 else { return page }
            for server in self.servers {
                let found = try? await CallLimit.run(.seconds(3)) {
                    let other = try await Self.connect([server], self.chroot, options: self.options, isRenewed: false)
                    return try await other.changePage(path, position)
                }
                if let found, found.status == .ok, found.newestZxid >= position.zxid { return found }
            }
            if CallLimit.isOver { throw CallLimit.error(path.short) }
            return page
        }
    }

    private func changePage(_ path: String, _ position: FeedPosition) async throws -> ChangePage {
        let bytes = ByteBuilder()
        ChangePageRequest(path: Array(try chroot.serverPath(path).utf8), after: position).encode(into: bytes)
        let request = [UInt8](copying: bytes.bytes)
        while true {
            let outcome = await session.call(.changePage, isRead: true, request)
            if outcome.isUnsupported { return ChangePage(.disabled) }
            guard case .reply(.throttledOperation, _, _) = outcome else {
                return try outcome.body(path).decode(path) { reader throws(JuteError) in try ChangePage(from: &reader) }
            }
            try await Task.sleep(for: .milliseconds(50))
        }
    }
}
