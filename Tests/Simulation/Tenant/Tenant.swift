import CoreTypes
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// A simulated client that exercises ACLs, a quota and TTLs in the subtree `/t`. The checkers of the ordinary clients'
/// history do not model these features.
///
/// This client submits requests to any replica and does not wait for replies. Each result is checked against
/// `TenantModel` when a replica first applies the request's slot. Comparing the replicas' state digests verifies that
/// the other replicas reach the same state.
final class Tenant {
    private struct Connection {
        unowned let replica: SimulatedReplica
        let attachment: AttachmentID
        let end: SimulatedTime
        var session = SessionID.none
    }

    /// The last creation of a TTL znode.
    struct TTLZnode {
        var path: String
        var slot: Slot
        var zxid: Zxid
        var requested: SimulatedTime
        var created: SimulatedTime
        /// Whether its TTL follows elapsed time. Before command version 6, it follows the wall clock.
        var isTimed: Bool
        var exists = true
    }

    /// The root of this client's subtree. The ordinary simulated clients create this znode, because the checkers of
    /// their history must know every child of `/`.
    static let root = "/t"

    private unowned let world: World
    private var generator: SplitMix64
    private var model = TenantModel()
    private var connection: Connection?
    /// The submitted requests of each attachment, indexed by sequence number minus one. A nil entry is the set-up
    /// multi, which creates the ACL-protected znode and the quota.
    private var requests: [AttachmentID: [(request: TenantModel.Request?, time: SimulatedTime)]] = [:]
    private var ttlZnodes = [TTLZnode?](repeating: nil, count: nameCount)

    private static let nameCount = 6
    private static let quotaPath = "/zookeeper/quota/t/limited"

    init(_ world: World) {
        self.world = world
        generator = SplitMix64(seed: world.options.seed ^ 0x7E4A)
    }

    // MARK: Submitting

    func act() {
        guard world.phase == .safety else { return }
        let rests = world.sessionPlan.isQuiet && generator.oneIn(30)
        world.schedule(.tenantActs, after: 1 + generator.around(rests ? 4_000_000 : 30_000))
        guard let connection, world.now < connection.end else { return connect() }
        let replica = connection.replica
        guard connection.session != .none, !replica.isPaused, let engine = replica.engine else { return }
        replica.setClocks(world.now)
        if exists("\(Self.quotaPath)/zookeeper_stats", in: engine) {
            submit(drawRequest(), on: connection, engine)
        } else if exists(Self.root, in: engine), replica.isStandalone || engine.commandVersion >= CommandVersion.quotas
        {
            submit(nil, on: connection, engine)
        }
        world.scheduleIterationEnd(replica)
    }

    private func connect() {
        if let connection { lose(connection.replica) }
        let replica = world.replicas[generator.index(world.replicas.count)]
        guard let engine = replica.engine, !replica.isPaused, !engine.isInstalling, engine.stopReason == nil else {
            return
        }
        replica.setClocks(world.now)
        let attachment = engine.makeAttachment(for: replica)
        connection = Connection(
            replica: replica, attachment: attachment, end: world.now.adding(microseconds: 1_000_000))
        _ = engine.openSession(attachment, timeoutMilliseconds: 1_500, password: SessionPassword(high: 2, low: 2))
        world.scheduleIterationEnd(replica)
    }

    /// Drops the tenant's connection if it is to this replica.
    func lose(_ replica: SimulatedReplica) {
        guard let connection, connection.replica === replica else { return }
        replica.detaching.append(connection.attachment)
        self.connection = nil
    }

    func note(_ event: SessionEvent) {
        guard event.attachment == connection?.attachment else { return }
        connection?.session = event.kind == .opened ? event.session : .none
    }

    private func drawRequest() -> TenantModel.Request {
        let (user, number) = (generator.index(2), generator.index(Self.nameCount))
        switch generator.index(6) {
        case 0: return .write(user: user)
        case 1: return .setACL(user: user, owner: generator.index(2))
        case 2, 3: return .createUnderQuota(number)
        case 4: return .deleteUnderQuota(number)
        default: return .createWithTTL(number)
        }
    }

    private func submit(_ request: TenantModel.Request?, on connection: Connection, _ engine: ReplicaEngine) {
        let (body, identities) = (ByteBuilder(), ByteBuilder())
        let (kind, user) = request.map { Self.encode($0, into: body) } ?? Self.encodeSetUp(into: body)
        Identities.begin(address: [], into: identities)
        _ = Identities.add(
            scheme: Array("digest".utf8), id: Array(Self.name(user).utf8), addressByteCount: 0, to: identities)
        let result = engine.submit(
            kind: kind.rawValue, session: connection.session, attachment: connection.attachment,
            sequence: UInt64(requests[connection.attachment, default: []].count + 1), identities: identities.bytes,
            body: body.bytes)
        if result == .accepted { requests[connection.attachment, default: []].append((request, world.now)) }
    }

    // MARK: Encoding

    private static func name(_ user: Int) -> String { "user\(user):hash" }

    private static func acl(of user: Int) -> ACL {
        ACL([ACLEntry(permissions: .all, scheme: "digest", id: name(user))])
    }

    private static func encode(_ request: TenantModel.Request, into body: ByteBuilder) -> (OpCode, user: Int) {
        switch request {
        case .write(let user):
            body.append(setDataRequest: "/t/guarded", data: [UInt8(user)], version: -1)
            return (.setData, user)
        case .setACL(let user, let owner):
            body.append(setACLRequest: "/t/guarded", acl: acl(of: owner), version: -1)
            return (.setACL, user)
        case .createUnderQuota(let number):
            body.append(createRequest: "/t/limited/\(number)", data: [1])
            return (.create, 0)
        case .deleteUnderQuota(let number):
            body.append(deleteRequest: "/t/limited/\(number)", version: -1)
            return (.delete, 0)
        case .createWithTTL(let number):
            body.append(
                createRequest: "/t/ttl-\(number)", data: [], mode: .persistentWithTTL,
                ttlMilliseconds: Int64(TenantModel.ttlMicroseconds / 1_000))
            return (.createTTL, 0)
        }
    }

    /// Encodes the request that creates the ACL-protected znode and the quota. It is a single multi, so that it takes
    /// effect only once however often it is submitted.
    private static func encodeSetUp(into body: ByteBuilder) -> (OpCode, user: Int) {
        func create(_ path: String, _ data: String = "", acl: ACL = .worldAnyoneAll) {
            MultiHeader(operation: .create, error: ErrorCode(rawValue: -1)).encode(into: body)
            body.append(createRequest: path, data: Array(data.utf8), acl: acl)
        }
        create("/t/guarded", acl: acl(of: 0))
        for path in ["/t/limited", "/zookeeper/quota/t", quotaPath] { create(path) }
        create("\(quotaPath)/zookeeper_limits", "count=-1,bytes=-1=;countHardLimit=\(TenantModel.znodeCountMax)")
        create("\(quotaPath)/zookeeper_stats", "count=0,bytes=0")
        MultiHeader.end.encode(into: body)
        return (.multi, 0)
    }

    // MARK: Checking

    /// Checks the results of this client's requests in an applied slot against the model. Called once for each slot, in
    /// order.
    func check(_ applied: AppliedSlot) {
        for result in applied.results where result.outcome == .executed && result.sequence > 0 {
            guard case (let request?, let time)? = requests[result.attachment]?[Int(result.sequence) - 1] else {
                continue
            }
            guard model.execute(request, result: result.error) else {
                return world.fail(.safety, "slot \(applied.slot.rawValue): \(request) has the result \(result.error)")
            }
            if result.error == .noAuth { world.counters.aclRefusals += 1 }
            if result.error == .quotaExceeded { world.counters.quotaRefusals += 1 }
            guard case .createWithTTL(let number) = request, result.error == .ok else { continue }
            world.counters.ttlZnodes += 1
            ttlZnodes[number] = TTLZnode(
                path: "/t/ttl-\(number)", slot: applied.slot, zxid: result.zxid, requested: time, created: world.now,
                isTimed: applied.version >= CommandVersion.terms)
        }
    }

    /// The TTL znodes whose last creation the engine has applied.
    func ttlZnodes(in engine: ReplicaEngine) -> [TTLZnode] {
        ttlZnodes.compactMap { znode in
            guard var znode, znode.slot <= engine.appliedSlot else { return nil }
            // A partly applied slot can have created the path again, before `check` has its results.
            znode.exists = creation(of: znode.path, in: engine) == znode.zxid.wireValue
            return znode
        }
    }

    /// Whether the leader has deleted every TTL znode.
    func isSettled(in engine: ReplicaEngine) -> Bool { !ttlZnodes(in: engine).contains { $0.isTimed && $0.exists } }

    private func exists(_ path: String, in engine: ReplicaEngine) -> Bool { creation(of: path, in: engine) != nil }

    private func creation(of path: String, in engine: ReplicaEngine) -> Int64? {
        let bytes = Array(path.utf8)
        return engine.read { tree in unsafe (try? tree.znode(at: bytes.span.bytes))?.stat.czxid }
    }
}
