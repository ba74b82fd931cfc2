/// What an embedded store (`MetadataStore`) and a client of a server (`ZooKeeperClient`) can both do. What is written against it
/// moves from one to the other by the line that opens it.
///
/// ```swift
/// func announce(in store: some CoordinationStore) async throws {
///     try await store.create("/services/web", "10.0.0.7:80", withParents: true)
/// }
/// ```
///
/// Locks, elections, queues, counters and barriers take any of them.
public protocol CoordinationStore: AnyObject, Sendable {
    /// A further session, with ephemerals of its own.
    associatedtype OpenedSession: CoordinationSession

    /// The data and the Stat of a znode.
    func get(_ path: String) async throws(AviaryError) -> Znode
    /// The Stat of a znode; nil if there is none.
    func exists(_ path: String) async throws(AviaryError) -> NodeStat?
    /// The names of the first children of a znode, sorted.
    func childNames(of path: String, limit: Int) async throws(AviaryError) -> [String]
    /// The access rules of a znode.
    func access(of path: String) async throws(AviaryError) -> [AccessRule]
    /// Lets the reads behind it see everything that was acknowledged anywhere before.
    func sync() async throws(AviaryError)
    /// Whether a read may miss what was written elsewhere a moment ago.
    var readsMayBeOld: Bool { get }
    /// Watches a znode, which need not exist.
    func watch(_ path: String, _ scope: WatchScope) async throws(AviaryError) -> ZnodeEvents

    /// Creates a znode.
    @discardableResult
    func create(
        _ path: String, _ data: [UInt8]?, mode: NodeMode, access: [AccessRule]
    ) async throws(AviaryError) -> (path: String, stat: NodeStat)
    /// Sets the data of a znode, if it has the given version; nil for any.
    @discardableResult
    func set(_ path: String, _ data: [UInt8]?, version: Int32?) async throws(AviaryError) -> NodeStat
    /// Deletes a znode that has no children, if it has the given version; nil for any.
    func delete(_ path: String, version: Int32?) async throws(AviaryError)
    /// Sets the access rules of a znode, if it has the given access version; nil for any.
    @discardableResult
    func setAccess(_ path: String, _ access: [AccessRule], version: Int32?) async throws(AviaryError) -> NodeStat
    /// Commits what was put together: all of it takes effect, or nothing.
    @discardableResult
    func commit(_ transaction: Transaction) async throws(AviaryError) -> [Transaction.Outcome]

    /// Opens a further session, whose ephemerals outlive a program that is gone for so long.
    func openSession(timeoutMilliseconds: Int) async throws(AviaryError) -> OpenedSession
    /// Ends the store's or the client's own session, and whatever belongs to it.
    func close() async throws(AviaryError)
}

/// A session with ephemerals of its own.
public protocol CoordinationSession: AnyObject, Sendable {
    /// Whether its ephemerals are there for all to see, as far as this program can know: false before others may end it.
    var isOpen: Bool { get }
    /// Returns when `isOpen` is false, or when the task is cancelled.
    func waitForEnd() async
    /// Creates a znode; an ephemeral one is this session's.
    @discardableResult
    func create(
        _ path: String, _ data: [UInt8]?, mode: NodeMode, access: [AccessRule]
    ) async throws(AviaryError) -> (path: String, stat: NodeStat)
    /// Commits what was put together; ephemerals are this session's.
    @discardableResult
    func commit(_ transaction: Transaction) async throws(AviaryError) -> [Transaction.Outcome]
    /// Ends it: its ephemerals are deleted, in one step.
    func close() async throws(AviaryError)
    /// The same, without waiting for it.
    func closeSoon()
}

/// What a read may miss.
public enum ReadConsistency: Hashable, Sendable {
    /// What others wrote a moment ago (`ClusterStatus.unconfirmedMilliseconds`). At once, from any thread.
    case local
    /// Nothing: the read sees whatever was acknowledged anywhere before it began. Asks more than half of the voters, unless the
    /// replica holds a lease or stands alone.
    case linearizable
}

extension CoordinationStore {
    /// The data and the Stat of a znode, with the consistency that is asked for.
    ///
    /// - Throws: as `get` and `sync`.
    public func get(_ path: String, _ consistency: ReadConsistency) async throws(AviaryError) -> Znode {
        if consistency == .linearizable, readsMayBeOld { try await catchUp() }
        return try await get(path)
    }

    /// The Stat of a znode, with the consistency that is asked for; nil if there is none.
    ///
    /// - Throws: as `exists` and `sync`.
    public func exists(_ path: String, _ consistency: ReadConsistency) async throws(AviaryError) -> NodeStat? {
        if consistency == .linearizable, readsMayBeOld { try await catchUp() }
        return try await exists(path)
    }

    private func catchUp() async throws(AviaryError) {
        if let store = self as? any LeaseReading { try await store.sync(mayUseLease: true) } else { try await sync() }
    }

    /// Limits how long all calls of a closure may wait together, whichever store or client they go to.
    ///
    /// ```swift
    /// try await ZooKeeperClient.withTimeout(.seconds(2)) { try await client.set("/config", value) }
    /// ```
    ///
    /// A call without a result in time throws `timedOut` if it was not applied and never will be, and `outcomeUnknown` if
    /// it may still be applied. A shorter timeout around this one stays in effect.
    public nonisolated(nonsending) static func withTimeout<Value>(
        _ timeout: Duration, _ body: () async throws -> Value
    ) async rethrows -> Value {
        try await CallLimit.run(timeout, body)
    }
}

/// A store that can serve a linearizable read under a lease, without a round trip to a quorum.
package protocol LeaseReading: Sendable {
    func sync(mayUseLease: Bool) async throws(AviaryError)
}

/// Calls with what most programs leave out.
extension CoordinationStore {
    /// The names of the first children of a znode, sorted, with the consistency that is asked for.
    ///
    /// - Throws: as `childNames` and `sync`.
    public func childNames(
        of path: String, limit: Int, _ consistency: ReadConsistency
    ) async throws(AviaryError) -> [String] {
        if consistency == .linearizable, readsMayBeOld { try await catchUp() }
        return try await childNames(of: path, limit: limit)
    }

    /// Creates a znode that is open to everybody.
    ///
    /// - Throws: as `create`.
    @discardableResult
    public func create(
        _ path: String, _ data: [UInt8]? = [], mode: NodeMode = .persistent
    ) async throws(AviaryError) -> (path: String, stat: NodeStat) {
        try await create(path, data, mode: mode, access: [.open])
    }

    /// Sets the data of a znode, whatever its version.
    ///
    /// - Throws: as `set`.
    @discardableResult
    public func set(_ path: String, _ data: [UInt8]?) async throws(AviaryError) -> NodeStat {
        try await set(path, data, version: nil)
    }

    /// Deletes a znode that has no children, whatever its version.
    ///
    /// - Throws: as `delete`.
    public func delete(_ path: String) async throws(AviaryError) { try await delete(path, version: nil) }

    /// Opens a further session, whose ephemerals outlive a program that is gone for ten seconds.
    ///
    /// - Throws: as `openSession`.
    public func openSession() async throws(AviaryError) -> OpenedSession {
        try await openSession(timeoutMilliseconds: 10_000)
    }

    /// Builds and commits a transaction: all of its operations take effect, or none.
    ///
    /// - Throws: as `commit`, and whatever `build` throws.
    @discardableResult
    public nonisolated(nonsending) func transaction(
        _ build: (inout Transaction) throws -> Void
    ) async throws -> [Transaction.Outcome] {
        var transaction = Transaction()
        try build(&transaction)
        return try await commit(transaction)
    }
}

extension CoordinationSession {
    /// Creates an ephemeral znode of this session, open to everybody.
    ///
    /// - Throws: as `create`.
    @discardableResult
    public func create(_ path: String, _ data: [UInt8]? = []) async throws(AviaryError) -> (
        path: String, stat: NodeStat
    ) {
        try await create(path, data, mode: .ephemeral, access: [.open])
    }
}

extension String {
    /// The path of the znode above; nil for the root, and for what is no path.
    package var parentPath: String? {
        guard utf8.count > 1, let slash = utf8.lastIndex(of: UInt8(ascii: "/")) else { return nil }
        return slash == startIndex ? "/" : String(self[..<slash])
    }

    /// The path of a child.
    package func appendingName(_ name: String) -> String { self == "/" ? "/" + name : self + "/" + name }
}
