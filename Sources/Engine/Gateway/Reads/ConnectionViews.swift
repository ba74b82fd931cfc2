internal import CoreTypes
internal import ReplicaEngine
internal import ZnodeTree
internal import ZooKeeperWire

/// The read views of one connection, and the requests that use them (article *ViewFormat*).
struct ConnectionViews {
    private static let countMax = 256

    /// IDs are random, so that a request that is resent on another connection cannot reach a different view.
    private var views: [Int64: TreeView] = [:]

    /// Appends the body of the reply.
    mutating func answer(
        _ operation: OpCode, _ body: RawSpan, identities: RawSpan, _ gateway: WireGateway, into bytes: ByteBuilder
    ) throws {
        var reader = JuteReader(body)
        let engine = gateway.engine
        if operation == .openView { return try open(gateway, into: bytes) }
        if operation == .closeView {
            let id = try reader.int64()
            if reader.remaining > 0, try reader.boolean() {
                let ending = engine.read { _ in views[id].map { $0.ending } ?? .connectionLost }
                return bytes.append(bigEndian: ending?.rawValue ?? 0)
            }
            if let view = views.removeValue(forKey: id) { engine.read { $0.views.close(view) } }
            return
        }
        let path = try reader.requiredString()
        guard let view = views[try reader.int64()] else { throw TreeFailure.refused(.viewExpired) }
        func read<Value>(_ body: (ViewCursor) throws(TreeFailure) -> Value) throws -> Value {
            try engine.read { try $0.read(view, identities: identities, body) }
        }
        if operation == .viewChildren {
            let range = try ChildRange(from: &reader)
            return try read { cursor throws(TreeFailure) in try cursor.page(of: path, range) }.encode(into: bytes)
        }
        if operation == .viewValues {
            let selection = try ChildSelection(from: &reader)
            let page = try read { cursor throws(TreeFailure) in
                switch selection {
                case .range(let range): try cursor.page(of: path, range, omitsUnreadable: false)
                case .named(let names): try cursor.children(of: path, named: names[...])
                }
            }
            return page.encode(into: bytes)
        }
        let wantsData = try reader.boolean()
        let znode = try read { cursor throws(TreeFailure) in try cursor.znode(at: path, wantsData: wantsData) }
        guard let znode else { throw TreeFailure.refused(.noNode) }
        znode.encode(into: bytes)
    }

    private mutating func open(_ gateway: WireGateway, into bytes: ByteBuilder) throws {
        let (engine, limits) = (gateway.engine, gateway.engine.options.views)
        if views.count >= Self.countMax { views = engine.read { _ in views.filter { $0.value.isOpen } } }
        guard views.count < Self.countMax else { throw TreeFailure.refused(.throttledOperation) }
        let end = gateway.nowTick.adding(milliseconds: limits.lifetimeMilliseconds)
        let view = engine.read { $0.openView(until: end, byteCountMax: limits.byteCountMax) }
        let id = Int64(bitPattern: gateway.host.randomNumber())
        views[id] = view
        OpenedView(
            id: id, zxid: view.zxid.wireValue, history: engine.identity.cluster.history,
            checksRanges: engine.executes(commandVersion: CommandVersion.terms)
        ).encode(into: bytes)
    }

    mutating func closeAll(_ engine: ReplicaEngine) {
        for view in exchange(&views, with: [:]).values { engine.read { $0.views.close(view) } }
    }
}
