internal import CoreTypes
internal import ZooKeeperWire

extension ZnodeTree {
    /// Creates a znode. The checks run in ZooKeeper's order (`PrepRequestProcessor.pRequest2TxnCreate`), which
    /// determines the error that a client sees if several checks would fail.
    ///
    /// - Parameter kind: the op code that the request came with.
    mutating func create(
        _ request: borrowing CreateRequest, kind: OpCode, context: borrowing CommandContext, output: ApplyOutput
    ) throws(TreeFailure) {
        guard let mode = CreateMode(rawValue: request.flags) else { throw .refused(.badArguments) }
        let owner = try owner(mode, request.ttlMilliseconds, kind: kind, session: context.session)
        guard let parts = PathParts(request.path), !request.path.containsZero else { throw .refused(.badArguments) }
        let acl = try ACLFixup.fixed(
            request.acl, identities: context.identities, version: meta.commandVersion)
        guard let parent = try self.parent(at: parts.parent) else { throw .refused(.noNode) }
        try check(.create, parent, context)
        let data: RawSpan
        if let given = request.data { data = given } else { data = RawSpan() }
        let dataByteCount = request.data == nil ? -1 : Int32(truncatingIfNeeded: data.byteCount)
        let node = Znode(
            id: meta.nextNodeID, zxid: context.zxid, time: meta.lastTime, owner: owner, dataByteCount: dataByteCount)
        let nameOffset = request.path.byteCount - parts.name.byteCount
        if mode.isSequential {
            let path = pathBuilder
            path.removeAll()
            path.append(request.path)
            SequenceSuffix.append(active[parent].node.createCount, to: path)
            try place(node, at: path.bytes, nameOffset, parent, acl, data, context, output)
            reply(path.bytes, node, kind: kind, output)
        } else {
            try place(node, at: request.path, nameOffset, parent, acl, data, context, output)
            reply(request.path, node, kind: kind, output)
        }
    }

    /// Runs the checks that need the znode's final path, including any sequence suffix, and then adds the znode.
    private mutating func place(
        _ node: Znode, at path: RawSpan, _ nameOffset: Int, _ parent: DeltaIndex, _ acl: [UInt8],
        _ data: RawSpan, _ context: borrowing CommandContext, _ output: ApplyOutput
    ) throws(TreeFailure) {
        try checkPath(path)
        if path.isRootPath { throw .refused(.nodeExists) }
        try checkAbsence(of: path.extracting(nameOffset..<path.byteCount), in: parent)
        if active[parent].node.owner.isEphemeral { throw .refused(.noChildrenForEphemerals) }
        if active[parent].node.childCount >= Int32.max { throw .refused(.badArguments) }
        let change = QuotaUsage(nodeCount: 1, byteCount: Int64(data.byteCount))
        let quotas = try quotas(overNew: path)
        try check(quotas, path, adding: change, context: context, output)
        let newQuota = try quota(completedBy: path, in: parent)
        // Build the key only now. The key of a name that is too long to be stored as is lives in a shared buffer, which
        // each of the lookups above may overwrite.
        let name = nameKey(path.extracting(nameOffset..<path.byteCount))
        let index = unsafe add(node, name, to: parent, acl: acl.span.bytes, data: data, path: path)
        count(change, at: path, for: quotas)
        if let newQuota { begin(newQuota, with: index) }
        meta.nextNodeID = NodeID(rawValue: meta.nextNodeID.rawValue + 1)
        addEvent(.nodeCreated, at: index, path, context.zxid, context.commandIndex, output)
        addEvent(
            .nodeChildrenChanged, at: parent, path.extracting(0..<max(nameOffset - 1, 1)), context.zxid,
            context.commandIndex, output)
    }

    private mutating func parent(at path: RawSpan) throws(TreeFailure) -> DeltaIndex? {
        if let recent = undo?.recentParent, path.equals(recent.path) { return recent.index }
        undo?.recentParent = nil
        guard let index = try existing(path) else { return nil }
        if !path.isSystemPath { undo?.recentParent = unsafe RecentParent(path: ByteRun(path), index: index) }
        return index
    }

    /// The quotas that cover a new child of the znode that `parent(at:)` has just returned.
    private mutating func quotas(overNew path: RawSpan) throws(TreeFailure) -> [Quota] {
        guard mayHaveQuotas, undo?.recentParent?.isQuotaFree != true else { return [] }
        let (found, coversSiblings) = try searchQuotas(over: path)
        undo?.recentParent?.isQuotaFree = found.isEmpty && coversSiblings
        return found
    }

    private mutating func checkAbsence(of name: RawSpan, in parent: DeltaIndex) throws(TreeFailure) {
        let name = nameKey(name)
        let sibling = try load(active[parent].node.id, name)
        // The key is taken. Usually the znode already exists, but the key may also belong to a different long name with
        // the same prefix and hash (see `ZnodeKey`). That collision is rejected as a bad argument.
        if !sibling.isNone { throw .refused(isNamed(sibling, name) ? .nodeExists : .badArguments) }
    }

    private func reply(_ path: RawSpan, _ node: Znode, kind: OpCode, _ output: ApplyOutput) {
        output.beginBody()
        output.bytes.append(juteString: path)
        if kind != .create { node.stat.encode(into: output.bytes) }
    }

    /// Returns the owner of a new znode. A createContainer request creates a container even if its flags specify
    /// another mode.
    private func owner(
        _ mode: CreateMode, _ ttlMilliseconds: Int64, kind: OpCode, session: SessionID
    ) throws(TreeFailure) -> ZnodeOwner {
        if mode.hasTTL {
            guard kind == .createTTL, let owner = ZnodeOwner(ttlMilliseconds: ttlMilliseconds) else {
                throw .refused(.badArguments)
            }
            return owner
        }
        if kind == .createTTL { throw .refused(.badArguments) }
        if mode.isContainer || kind == .createContainer { return .container }
        return mode.isEphemeral ? ZnodeOwner(session) : .none
    }
}

/// The suffix of a sequential znode's name: Java's `String.format("%010d", n)` of a signed 32-bit counter.
enum SequenceSuffix {
    /// The number of digits of a non-negative number. A minus sign replaces the first digit.
    private static let width = 10

    /// Appends the counter as ten digits. After the counter has overflowed it is negative, and is written as a minus
    /// sign and nine digits, or ten if it needs them.
    static func append(_ number: Int32, to builder: ByteBuilder) {
        if number < 0 { builder.append(bigEndian: UInt8(ascii: "-")) }
        let magnitude = number.magnitude
        var digits = number < 0 ? width - 1 : width
        if number < 0, magnitude >= 1_000_000_000 { digits = width }
        var divisor: UInt32 = 1
        for _ in 1..<digits { divisor *= 10 }
        while divisor > 0 {
            builder.append(bigEndian: UInt8(ascii: "0") + UInt8(truncatingIfNeeded: magnitude / divisor % 10))
            divisor /= 10
        }
    }
}
