internal import CoreTypes
internal import ZooKeeperWire

/// The server list as replicated state. It is the data of `/zookeeper/config`, where clients read and watch it. The
/// list exists after the first `reconfig`. Until then, each server uses the list in its configuration.
extension ZnodeTree {
    private static let serversPath = Array("/zookeeper/config".utf8)
    /// The data version that `/zookeeper/config` has while it holds a server list, as in ZooKeeper. Only `reconfig`
    /// sets this version, so it distinguishes a server list from data that clients wrote to that znode before command
    /// version 3.
    private static let versionOfList: Int32 = -1

    var hasServerList: Bool { meta.commandVersion >= CommandVersion.serverList }

    /// The server list and its version, or nil if the list was never changed.
    package mutating func servers() throws(StorageFault) -> (text: [UInt8], version: UInt64)? {
        guard hasServerList else { return nil }
        do throws(TreeFailure) {
            guard let found = try unsafe find(Self.serversPath.span.bytes, wantsData: true),
                found.node.version == Self.versionOfList,
                found.node.dataByteCount > 0
            else { return nil }
            return (unsafe [UInt8](copying: RawSpan(found.data)), found.node.mzxid.rawValue)
        } catch {
            if case .fault(let fault) = error { throw fault }
            return nil
        }
    }

    /// Executes `reconfig`. As in ZooKeeper, the version of the new list is the command's zxid.
    mutating func reconfigure(
        _ body: RawSpan, context: borrowing CommandContext, output: ApplyOutput
    ) throws(TreeFailure) {
        guard hasServerList else { throw .refused(.unimplemented) }
        guard let change = try? SetServersBody(body) else { throw .refused(.marshallingError) }
        let path = Self.serversPath
        guard let index = try unsafe existing(path.span.bytes) else { throw .refused(.noNode) }
        try check(.write, index, context)
        let node = active[index].node
        let version = node.version == Self.versionOfList && node.dataByteCount > 0 ? node.mzxid.rawValue : 0
        guard change.wantedVersion == -1 || UInt64(bitPattern: change.wantedVersion) == version else {
            throw .refused(.badVersion)
        }
        // The new list was derived from version `formerVersion`. If that is no longer the current version, another
        // reconfig was applied in between, and this one would undo it.
        guard change.formerVersion == version else { throw .refused(.reconfigInProgress) }
        let data = change.text + Array("\nversion=\(String(context.zxid.rawValue, radix: 16))".utf8)
        put(data, version: Self.versionOfList, at: index)
        active[index].node.mzxid = context.zxid
        active[index].node.mtime = meta.lastTime
        serverChangeCount += 1
        unsafe addEvent(
            .nodeDataChanged, at: index, path.span.bytes, context.zxid, context.commandIndex, output)
        output.beginBody()
        output.bytes.append(juteBytes: data)
        active[index].node.stat.encode(into: output.bytes)
    }

    /// Executes a `reconfig` that the operator of a replica issued directly, with superuser rights. The command has no
    /// session and gets no reply.
    mutating func setServers(_ body: RawSpan, _ commandIndex: Int32, _ output: ApplyOutput) throws(StorageFault) {
        let owner = Identities.owner
        let context = unsafe CommandContext(
            zxid: meta.lastZxid.next, session: .none, commandIndex: commandIndex, identities: owner.span.bytes,
            enforcesQuotas: false)
        do throws(TreeFailure) {
            try reconfigure(body, context: context, output: output)
            _ = takeZxid(output)
        } catch {
            if case .fault(let fault) = error { throw fault }
        }
    }

    /// Clears the server list, so that a new cluster that starts from this state does not contact the old cluster's
    /// servers.
    package mutating func forgetServers() throws(TreeFailure) {
        let path = Self.serversPath
        guard let found = try unsafe find(path.span.bytes), found.node.version == Self.versionOfList,
            let index = try unsafe existing(path.span.bytes)
        else { return }
        put([], version: 0, at: index)
    }

    private mutating func put(_ data: [UInt8], version: Int32, at index: DeltaIndex) {
        unsafe replaceData(of: index, with: data.span.bytes)
        active[index].node.version = version
    }

    /// Whether `path` holds the server list, which only `reconfig` may write.
    func isServerListPath(_ path: RawSpan) -> Bool { hasServerList && path.equals("/zookeeper/config") }
}
