internal import CoreTypes
internal import ReplicaEngine
internal import ZnodeTree
internal import ZooKeeperWire

/// Answers a list from the tree's cache. All connections send the same copy of a long list.
enum CachedListReply {
    /// - Returns: false if the general path must answer or refuse the request. The output is then unchanged.
    static func send(_ request: LocalRequest, body: RawSpan) -> Bool {
        var reader = JuteReader(body)
        guard let read = try? ZnodeRead(request.operation, from: &reader), read.isNameList, !read.isSpecial else {
            return false
        }
        let (connection, path) = (request.connection, read.path)
        let (identities, zxid) = (connection.reads.identities, connection.engine.appliedWireZxid)
        let byteCount: Int? = connection.reads.tree.withLock { tree in
            guard let (list, stat) = try? CachedLists.list(at: path, identities: identities.bytes, &tree) else {
                return nil
            }
            return append(list, request.operation == .getChildren ? nil : stat, for: request, zxid: zxid)
        }
        guard let byteCount else { return false }
        connection.gateway.statistics.cachedListCount += 1
        if read.wantsWatch, connection.reads.watches.add(path, .child) == .tooManyWatches {
            connection.outbox.removeAll()
            request.reply(.tooManyWatches, body: RawSpan())
        } else {
            connection.replied(
                request.operation, xid: request.xid, zxid: zxid, bodyByteCount: byteCount,
                receivedAt: request.receivedAt)
        }
        return true
    }

    /// Returns the size of the reply's body.
    private static func append(_ list: ChildList, _ stat: Stat?, for request: LocalRequest, zxid: Int64) -> Int {
        let (gateway, output) = (request.connection.gateway, request.connection.output)
        let byteCount = list.byteCount + (stat == nil ? 0 : Stat.byteCount)
        output.append(replyTo: request.xid, zxid: zxid, error: .ok, bodyByteCount: byteCount)
        if list.byteCount < gateway.settings.sharedByteCountMin {
            output.append(list.bytes)
        } else {
            let block = list.sharedCopy as? any OutputBlock ?? gateway.host.makeBlock(list.bytes)
            list.sharedCopy = block
            request.connection.outbox.append(block, gateway.host)
        }
        stat?.encode(into: output)
        return byteCount
    }
}
