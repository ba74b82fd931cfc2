package import CoreTypes
package import ZooKeeperWire

/// The operations that ClickHouse Keeper adds to ZooKeeper's. They require command version 2.
extension ZnodeTree {
    var hasKeeperOperations: Bool { meta.commandVersion >= CommandVersion.quotas }

    /// Executes a Keeper operation, either on its own or inside a multi.
    @_lifetime(reader: copy reader)
    mutating func executeKeeper(
        _ operation: OpCode, _ reader: inout JuteReader, context: borrowing CommandContext, output: ApplyOutput
    ) throws {
        guard hasKeeperOperations else { throw TreeFailure.refused(.unimplemented) }
        switch operation {
        case .createIfNotExists:
            let request = try CreateRequest(from: &reader, hasTTL: false)
            guard CreateMode(rawValue: request.flags)?.isSequential == false else {
                throw TreeFailure.refused(.badArguments)
            }
            do throws(TreeFailure) {
                try create(request, kind: .create, context: context, output: output)
            } catch {
                guard error == .refused(.nodeExists) else { throw error }
                output.beginBody()
                output.bytes.append(juteString: request.path)
            }
        case .tryRemove:
            let request = try DeleteRequest(from: &reader)
            do throws(TreeFailure) {
                try delete(request, context: context, output: output)
            } catch {
                guard [.refused(.noNode), .refused(.badVersion), .refused(.notEmpty)].contains(error) else {
                    throw error
                }
                output.beginBody()
            }
        case .removeRecursive:
            try removeRecursive(try PathNumberRequest(from: &reader), context: context, output: output)
        case .checkNotExists:
            let request = try DeleteRequest(from: &reader)
            try checkNotExists(request.path, version: request.version, identities: context.identities)
            output.beginBody()
        default:
            try checkStat(try CheckStatRequest(from: &reader), identities: context.identities)
            output.beginBody()
        }
    }

    /// Deletes a znode and all its descendants. A missing znode is not an error. The client needs the same permissions
    /// as for deleting the znodes one by one. If the subtree exceeds the client's limit or the per-command limit,
    /// nothing is deleted.
    private mutating func removeRecursive(
        _ request: borrowing PathNumberRequest, context: borrowing CommandContext, output: ApplyOutput
    ) throws(TreeFailure) {
        let path = request.path
        guard let parts = PathParts(path), !path.containsZero, !isSpecial(path) else { throw .refused(.badArguments) }
        var doomed: [DoomedZnode] = []
        if parts.isReachable, let parent = try existing(parts.parent), let top = try existing(path) {
            try check(.delete, parent, context)
            guard try reserveRemoval(of: active[top].node, pathByteCount: path.byteCount, request.number) else {
                large.trial.requestPreload(below: active[top].node)
                // The trial of a multi continues, to find its other recursive deletes.
                guard undo != nil else { throw .refused(.systemError) }
                return output.beginBody()
            }
            doomed.append(
                DoomedZnode(
                    path: [UInt8](copying: path), parentByteCount: parts.parent.byteCount, index: top, parent: parent,
                    quotas: try quotas(over: path)))
            try findAllBelow(&doomed, context)
        }
        // Delete descendants first, so that each znode has no children when it is deleted.
        doomed.reverse()
        delete(doomed, zxid: context.zxid, context.commandIndex, output)
        output.beginBody()
    }

    /// Counts the znodes of a recursive delete without copying them into the delta, and rejects the delete if it is too
    /// large.
    ///
    /// - Returns: false if the znodes must be preloaded first.
    private mutating func reserveRemoval(of top: Znode, pathByteCount: Int, _ countMax: Int32) throws(TreeFailure)
        -> Bool
    {
        var (count, byteCount, waiting) = (1, pathByteCount, [(node: top, pathByteCount: pathByteCount)])
        while let next = waiting.popLast() {
            guard next.node.childCount > 0 else { continue }
            count += Int(next.node.childCount)
            guard count <= Int(UInt32(bitPattern: countMax)), effort.removedCount + count <= Limits.removalCountMax
            else {
                throw .refused(.notEmpty)
            }
            if large.trial.mayPreload, effort.removedCount + count > large.costMax {
                // This bounds the trial too.
                effort.removedCount += count
                return false
            }
            try forEveryChild(of: next.node) { child in
                let childByteCount = next.pathByteCount + 1 + child.name.byteCount
                byteCount += childByteCount
                if child.node.childCount > 0 { waiting.append((child.node, childByteCount)) }
            }
            guard effort.removedByteCount + byteCount <= Limits.removalByteCountMax else { throw .refused(.notEmpty) }
            large.cost += Int(next.node.childCount)
        }
        effort.removedCount += count
        effort.removedByteCount += byteCount
        return true
    }

    /// Copies all descendants of the single znode in `found` into the active delta, and appends them to `found`,
    /// parents first.
    private mutating func findAllBelow(
        _ found: inout [DoomedZnode], _ context: borrowing CommandContext
    ) throws(TreeFailure) {
        var next = 0
        while next < found.count {
            let (parent, path) = (found[next].index, found[next].path)
            let node = active[parent].node
            next += 1
            guard node.childCount > 0 else { continue }
            try check(.delete, parent, context)
            let inherited = unsafe try hasOwnQuotas(childrenOf: path.span.bytes) ? nil : found[next - 1].quotas
            for name in try childNames(of: node) {
                var childPath: [UInt8] = []
                childPath.reserveCapacity(path.count + 1 + name.count)
                childPath += path
                childPath.append(UInt8(ascii: "/"))
                childPath += name
                let index = unsafe try child(name.span.bytes, of: node.id)
                guard !index.isNone else { throw .fault(ZnodeTree.missingChildren(of: node, count: 0)) }
                let covering = if let inherited { inherited } else { unsafe try quotas(over: childPath.span.bytes) }
                found.append(
                    DoomedZnode(
                        path: childPath, parentByteCount: path.count, index: index, parent: parent, quotas: covering))
            }
        }
    }

    // MARK: Conditions

    /// Succeeds if the znode does not exist, or if `version` is not -1 and differs from the znode's version.
    package mutating func checkNotExists(
        _ path: RawSpan, version: Int32, identities: RawSpan
    ) throws(TreeFailure) {
        try checkPath(path)
        guard let found = try find(path) else { return }
        guard unsafe allows(.read, RawSpan(found.acl), identities) else { throw .refused(.noAuth) }
        if version == -1 || version == found.node.version { throw .refused(.nodeExists) }
    }

    /// Succeeds if the znode's version and Stat match those in the request.
    package mutating func checkStat(
        _ request: borrowing CheckStatRequest, identities: RawSpan
    ) throws(TreeFailure) {
        try checkPath(request.path)
        let stat = try stat(request.path, identities: identities)
        guard request.version == -1 || request.version == stat.version, stat.matches(request.stat) else {
            throw .refused(.badVersion)
        }
    }

    // MARK: Lists

    /// Appends `{children, stat}`, followed by `{stats, data}` if `hasData` is true. A request that reveals more about
    /// the children than their names needs read permission on each child.
    ///
    /// - Parameter byteCountMax: the maximum reply size. A larger reply is rejected.
    /// - Returns: the number of znodes visited.
    package mutating func list(
        _ request: borrowing ListRequest, hasData: Bool, identities: RawSpan, byteCountMax: Int,
        nameByteCountMax: Int = .max, into bytes: ByteBuilder
    ) throws(TreeFailure) -> Int {
        let node = try stat(request.path, identities: identities)
        guard let top = try find(request.path)?.node else { throw .refused(.noNode) }
        let cached = try CachedLists.load(top, &self)
        if let cached, !hasData, request.filter == .all {
            bytes.append(cached.bytes)
            node.encode(into: bytes)
            return cached.count
        }
        var names =
            if let cached { cached.names(in: ChildRange()) } else {
                try childNames(of: top, byteCountMax: nameByteCountMax)
            }
        let (stats, data) = (ByteBuilder(), ByteBuilder())
        if request.filter != .all || request.wantsStats || request.wantsData {
            let prefix = [UInt8](copying: request.path) + (request.path.isRootPath ? [] : [UInt8(ascii: "/")])
            var wanted: [[UInt8]] = []
            for name in names {
                let path = prefix + name
                let child = unsafe try self.node(path.span.bytes, identities: identities, wantsData: request.wantsData)
                let isEphemeral = child.stat.ephemeralOwner != 0
                guard request.filter == .all || isEphemeral == (request.filter == .ephemeral) else { continue }
                wanted.append(name)
                if request.wantsStats { child.stat.encode(into: stats) }
                if request.wantsData { data.append(juteBytes: child.data) }
                guard stats.count + data.count <= byteCountMax else { throw .replyTooLarge }
            }
            names = wanted
        }
        bytes.append(juteVectorCount: names.count)
        for name in names { bytes.append(juteBytes: name) }
        node.encode(into: bytes)
        guard hasData else { return Int(top.childCount) }
        bytes.append(juteVectorCount: request.wantsStats ? names.count : 0)
        bytes.append(stats.bytes)
        bytes.append(juteVectorCount: request.wantsData ? names.count : 0)
        bytes.append(data.bytes)
        return Int(top.childCount)
    }

    /// Appends the paths of up to `countMax` descendants of a znode, parents first. A znode that the client may not
    /// read is omitted along with its descendants.
    ///
    /// - Returns: the number of znodes visited.
    package mutating func listRecursive(
        _ path: RawSpan, countMax: Int, identities: RawSpan, byteCountMax: Int, into bytes: ByteBuilder
    ) throws(TreeFailure) -> Int {
        _ = try stat(path, identities: identities)
        var paths = [path.isRootPath ? [] : [UInt8](copying: path)]
        var (next, byteCount, seenCount) = (0, 0, 0)
        while next < paths.count, paths.count <= countMax {
            let parent = paths[next]
            next += 1
            let isRoot = parent.isEmpty
            guard let node = unsafe try locate(isRoot ? path : parent.span.bytes)?.node else { continue }
            var (last, names): ([UInt8], [[UInt8]])
            last = []
            repeat {
                // Read the children in pages, because a limit may be reached at the very first child.
                names = []
                try forEachChild(of: node, after: last) { child in
                    names.append([UInt8](copying: child.name))
                    return names.count < min(countMax, 1_024)
                }
                for name in names where paths.count <= countMax {
                    let child = parent + [UInt8(ascii: "/")] + name
                    seenCount += 1
                    guard let found = unsafe try locate(child.span.bytes),
                        unsafe allows(.read, RawSpan(found.acl), identities)
                    else { continue }
                    paths.append(child)
                    byteCount += child.count + 4
                    guard byteCount <= byteCountMax else { throw .replyTooLarge }
                }
                last = names.last ?? []
            } while names.count == min(countMax, 1_024) && paths.count <= countMax
        }
        bytes.append(juteVectorCount: paths.count - 1)
        for path in paths.dropFirst() { bytes.append(juteBytes: path) }
        return seenCount
    }
}
