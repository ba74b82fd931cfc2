internal import CoreTypes
internal import ReplicaEngine
internal import Synchronization
internal import ZnodeTree
internal import ZooKeeperWire

/// Reads are synchronous and run on the caller's thread against the local replica, in parallel with other reads. A read needs at
/// most O(depth) lookups, and only one if its parent's path is cached. A replica that is too far behind throws `notReady`.
extension MetadataStore {
    /// Returns the data and Stat of a znode.
    ///
    /// - Throws: `AviaryError`: `noNode`, or `damaged` if the stored znode is corrupt.
    public func get(_ path: String) throws(AviaryError) -> AviaryCommon.Znode { try get(path, as: nil) }

    func get(_ path: String, as identities: [UInt8]?) throws(AviaryError) -> AviaryCommon.Znode {
        let znode = try znode(at: path, wantsData: true, identities)
        return Znode(data: znode.data, stat: NodeStat(znode.stat), path: path)
    }

    private func znode(at path: String, wantsData: Bool, _ identities: [UInt8]?) throws(AviaryError) -> ViewedZnode {
        let znode = try reading(path, as: identities) { bytes, cursor throws(TreeFailure) in
            guard let znode = try cursor.znode(at: bytes, wantsData: wantsData) else { throw .refused(.noNode) }
            return znode
        }
        driver.transactions.attempt?.noteRead(of: path, NodeStat(znode.stat))
        return znode
    }

    /// Returns the Stat of a znode, or nil if the znode does not exist.
    ///
    /// - Throws: `AviaryError`: `damaged` if the stored znode is corrupt.
    public func exists(_ path: String) throws(AviaryError) -> NodeStat? { try exists(path, as: nil) }

    func exists(_ path: String, as identities: [UInt8]?) throws(AviaryError) -> NodeStat? {
        do throws(AviaryError) {
            return NodeStat(try znode(at: path, wantsData: false, identities).stat)
        } catch {
            if error.code == .noNode { return nil }
            throw error
        }
    }

    /// Returns one page of a znode's children, in the order of their names' UTF-8 bytes.
    ///
    /// The page is consistent. A large one is read in parts, so that it does not block other callers.
    ///
    /// - Parameters:
    ///   - path: the path of the parent.
    ///   - after: the last name of the previous page, or nil for the first page.
    ///   - limit: the maximum number of children to return, at least 1.
    ///   - includingData: whether to read each child's data too.
    /// - Throws: `AviaryError`: `noNode`, `badArguments`, `damaged`.
    /// - Complexity: O(page size). The first call after many children changed also sorts the children.
    public func children(
        of path: String, after: String? = nil, limit: Int = 1_000, includingData: Bool = false
    ) throws(AviaryError) -> ChildrenPage {
        let page = try children(of: path, after: after, limit, includingData, as: nil)
        if let attempt = driver.transactions.attempt {
            attempt.noteRead(of: path, page.parentStat)
            for child in page.children { attempt.noteRead(of: path.appendingName(child.name), child.stat) }
        }
        return page
    }

    /// Returns one page of children on behalf of `identities`. Only the parent's ACL is checked, not the children's.
    /// The caller must therefore give an ACL-checked session only the children's names, and not their Stats or data.
    func children(of path: String, after: String?, _ limit: Int, _ includingData: Bool, as identities: [UInt8]?)
        throws(AviaryError) -> ChildrenPage
    {
        guard limit > 0 else { throw AviaryError(.badArguments, "invalid page limit \(limit): it must be at least 1") }
        let listing = ChildListing(after: after, limit: limit, includesData: includingData)
        let page = try reading(path, as: identities, needsView: true) { bytes, cursor throws(TreeFailure) in
            try listing.read(bytes, with: cursor)
        }
        driver.transactions.attempt?.noteRead(.children, of: path, page.parentStat)
        return page
    }

    /// Returns the ACL of a znode.
    ///
    /// - Throws: `AviaryError`: `noNode`, `damaged`.
    public func acl(of path: String) throws(AviaryError) -> [AccessRule] {
        try acl(of: path, as: nil)
    }

    func acl(of path: String, as identities: [UInt8]?) throws(AviaryError) -> [AccessRule] {
        let (list, stat) = try reading(path, as: identities) { bytes, cursor throws(TreeFailure) in
            let body = ByteBuilder()
            try cursor.acl(at: bytes, into: body)
            var reader = JuteReader(body.bytes)
            let list = (try? ACL(from: &reader))?.entries ?? []
            return (list, try? Stat(from: &reader))
        }
        driver.transactions.attempt?.noteRead(.access, of: path, stat.map { NodeStat($0) })
        return list.map { AccessRule($0) }
    }

    /// Waits until all previously submitted writes are applied, so that subsequent reads see them. In a cluster,
    /// subsequent reads also see every write that any replica acknowledged before this call. That requires a quorum,
    /// and the call waits for one.
    ///
    /// - Throws: `AviaryError`: `timedOut`, `cancelled`, `stopped`, `closed`.
    public func sync() async throws(AviaryError) { try await sync(mayUseLease: false) }

    package func sync(mayUseLease: Bool) async throws(AviaryError) {
        let isTaken: Bool? = await LimitedCall.run { [driver] in
            await withUnsafeContinuation { done in
                let isTaken = driver.perform { engine, gateway in
                    gateway.barrier(on: engine, mayUseLease: mayUseLease) { done.resume(returning: $0) }
                }
                if !isTaken { done.resume(returning: false) }
            }
        }
        guard let isTaken else { throw CallLimit.error("sync") }
        if isTaken {
            await driver.staleness?.awaitConfirmation()
            return
        }
        throw isClosed.load(ordering: .acquiring) ? .closed : AviaryError(.stopped, "sync: the store has stopped")
    }

    /// Lets the engine replace the store, as it does when a client's read meets corruption.
    ///
    /// - Parameter replacementCount: the tree's count before the read. A read may end on tables that were replaced meanwhile.
    package func reportCorruption(_ reason: String, replacementCount: Int) {
        guard corruptTree.max(replacementCount, ordering: .relaxed).oldValue < replacementCount else { return }
        _ = driver.perform { [tree] engine, _ in
            if tree.replacementCount == replacementCount { engine.corruptionFound(reason) }
        }
    }

    /// - Parameter identities: nil for the owner of the store.
    @inline(__always)
    private func reading<Value>(
        _ path: String, as identities: [UInt8]?, needsView: Bool = false,
        _ body: (RawSpan, ViewCursor) throws(TreeFailure) -> Value
    ) throws(AviaryError) -> Value {
        if isClosed.load(ordering: .acquiring) { throw .closed }
        try driver.staleness?.check(path)
        let bytes = path.utf8.span.bytes
        let replacementCount = tree.replacementCount
        var value: Value?
        do throws(TreeFailure) {
            let guest = identities ?? []
            let identities = identities == nil ? Identities.ownerBytes : guest.span.bytes
            try tree.readLatest(bytes, identities: identities, needsView: needsView, viewLimits) {
                cursor throws(TreeFailure) in value = try body(bytes, cursor)
            }
            guard let value else { throw .refused(.noNode) }
            return value
        } catch {
            if error == .refused(.noNode) { driver.transactions.attempt?.noteRead(of: path, nil) }
            if case .fault(let fault) = error {
                if isClosed.load(ordering: .acquiring) { throw .closed }
                reportCorruption(fault.description, replacementCount: replacementCount)
            }
            throw AviaryError(error, path: path)
        }
    }
}

extension AviaryError {
    init(_ failure: TreeFailure, path: String) {
        switch failure {
        case .refused(let code): self.init(code, path: path)
        case .replyTooLarge: self.init(ErrorCode.badArguments, path: path)
        case .fault(let fault): self.init(.damaged, fault.description)
        }
    }
}
