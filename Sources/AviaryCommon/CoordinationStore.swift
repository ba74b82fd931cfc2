/// The operations that an embedded store (`MetadataStore`) and a client (`ZooKeeperClient`) share. Code written against
/// this protocol works with either. Only the line that opens the store differs.
///
/// ```swift
/// func announce(in store: some CoordinationStore) async throws {
///     try await store.create("/services/web", "10.0.0.7:80", withParents: true)
/// }
/// ```
///
/// Locks, elections, queues, counters and barriers work with any conforming type.
public protocol CoordinationStore: AnyObject, Sendable {
    /// The type of an additional session, which owns its own ephemeral znodes.
    associatedtype OpenedSession: CoordinationSession

    /// Returns the data and Stat of a znode.
    func get(_ path: String) async throws(AviaryError) -> Znode
    /// Returns the Stat of a znode, or nil if the znode does not exist.
    func exists(_ path: String) async throws(AviaryError) -> NodeStat?
    /// Returns the first `limit` child names of a znode, in the order of their UTF-8 bytes.
    func childNames(of path: String, limit: Int) async throws(AviaryError) -> [String]
    /// Returns the ACL of a znode.
    func acl(of path: String) async throws(AviaryError) -> [AccessRule]
    /// Waits until subsequent reads see every write that any replica acknowledged before this call.
    func sync() async throws(AviaryError)
    /// Whether reads can be stale, that is, can miss a recent write made through another replica.
    var readsMayBeStale: Bool { get }
    /// Watches a znode, which does not have to exist.
    func watch(_ path: String, _ scope: WatchScope) async throws(AviaryError) -> ZnodeEvents

    /// Creates a znode.
    @discardableResult
    func create(
        _ path: String, _ data: [UInt8]?, mode: NodeMode, access: [AccessRule]
    ) async throws(AviaryError) -> (path: String, stat: NodeStat)
    /// Sets the data of a znode if its version matches. A nil `version` matches any version.
    @discardableResult
    func set(_ path: String, _ data: [UInt8]?, version: Int32?) async throws(AviaryError) -> NodeStat
    /// Deletes a childless znode if its version matches. A nil `version` matches any version.
    func delete(_ path: String, version: Int32?) async throws(AviaryError)
    /// Sets the ACL of a znode if its ACL version matches. A nil `version` matches any version.
    @discardableResult
    func setACL(_ path: String, _ access: [AccessRule], version: Int32?) async throws(AviaryError) -> NodeStat
    /// Commits a transaction atomically.
    @discardableResult
    func commit(_ transaction: Transaction) async throws(AviaryError) -> [Transaction.Outcome]

    /// Opens an additional session. If the program dies, the session's ephemeral znodes are deleted after the timeout.
    func openSession(timeoutMilliseconds: Int) async throws(AviaryError) -> OpenedSession
    /// Closes the store or client, including its built-in session, and deletes that session's ephemeral znodes.
    func close() async throws(AviaryError)
}

/// A session that owns ephemeral znodes.
public protocol CoordinationSession: AnyObject, Sendable {
    /// Whether the session and its ephemeral znodes are known to exist. This becomes false before the cluster can
    /// expire the session.
    var isOpen: Bool { get }
    /// Waits until `isOpen` is false or the task is cancelled.
    func waitForEnd() async
    /// Creates a znode. An ephemeral znode belongs to this session.
    @discardableResult
    func create(
        _ path: String, _ data: [UInt8]?, mode: NodeMode, access: [AccessRule]
    ) async throws(AviaryError) -> (path: String, stat: NodeStat)
    /// Commits a transaction atomically. Ephemeral znodes that it creates belong to this session.
    @discardableResult
    func commit(_ transaction: Transaction) async throws(AviaryError) -> [Transaction.Outcome]
    /// Closes the session and deletes its ephemeral znodes atomically.
    func close() async throws(AviaryError)
    /// Closes the session in the background.
    func closeSoon()
}

/// The consistency level of a read.
public enum ReadConsistency: Hashable, Sendable {
    /// Reads the local copy without waiting. The read can miss the writes that were made through other replicas during
    /// the last third of the session timeout. An embedded replica that is further behind throws `notReady`.
    case local
    /// Reads an embedded replica however far behind it is, for example while it is cut off. On a client, this is `local`.
    case stale
    /// Sees every write that was acknowledged before the read began. This needs a round trip to a quorum, unless the
    /// replica holds a lease or is standalone.
    case linearizable
}

extension CoordinationStore {
    /// Returns the data and Stat of a znode, at the given consistency level.
    ///
    /// - Throws: the errors of `get` and `sync`.
    public func get(_ path: String, _ consistency: ReadConsistency) async throws(AviaryError) -> Znode {
        try await reading(consistency) { () throws(AviaryError) in try await get(path) }
    }

    /// Returns the Stat of a znode at the given consistency level, or nil if the znode does not exist.
    ///
    /// - Throws: the errors of `exists` and `sync`.
    public func exists(_ path: String, _ consistency: ReadConsistency) async throws(AviaryError) -> NodeStat? {
        try await reading(consistency) { () throws(AviaryError) in try await exists(path) }
    }

    nonisolated(nonsending) func reading<Value>(
        _ consistency: ReadConsistency, _ read: nonisolated(nonsending) () async throws(AviaryError) -> Value
    ) async throws(AviaryError) -> Value {
        guard consistency != .local, readsMayBeStale else { return try await read() }
        if consistency == .linearizable { try await catchUp() }
        return try await Safeguards.skipping(read)
    }

    private func catchUp() async throws(AviaryError) {
        if let store = self as? any LeaseReading { try await store.sync(mayUseLease: true) } else { try await sync() }
    }

    /// Sets one deadline for all calls inside a closure, on any store or client.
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

    /// Lets a closure write although the calling task is cancelled, or its deadline has passed.
    ///
    /// ```swift
    /// try await MetadataStore.withCleanup { try await store.delete("/uploads/7") }
    /// ```
    ///
    /// - Parameters:
    ///   - timeout: the deadline of the closure's calls, as in `withTimeout`.
    ///   - body: the closure to run. An enclosing lock still fences its writes.
    @discardableResult
    public static func withCleanup<Value: Sendable>(
        timeout: Duration = .seconds(10), _ body: @escaping @Sendable () async throws -> Value
    ) async throws -> Value {
        try await CallLimit.runCleanup(timeout, body)
    }
}

/// A store that can serve a linearizable read under a lease, without a round trip to a quorum.
package protocol LeaseReading: Sendable {
    func sync(mayUseLease: Bool) async throws(AviaryError)
}

/// Convenience overloads with default arguments.
extension CoordinationStore {
    /// Returns the first `limit` child names of a znode in sorted order, at the given consistency level.
    ///
    /// - Throws: the errors of `childNames` and `sync`.
    public func childNames(
        of path: String, limit: Int, _ consistency: ReadConsistency
    ) async throws(AviaryError) -> [String] {
        try await reading(consistency) { () throws(AviaryError) in try await childNames(of: path, limit: limit) }
    }

    /// Creates a znode with the open ACL.
    ///
    /// - Throws: the same errors as `create`.
    @discardableResult
    public func create(
        _ path: String, _ data: [UInt8]? = [], mode: NodeMode = .persistent
    ) async throws(AviaryError) -> (path: String, stat: NodeStat) {
        try await create(path, data, mode: mode, access: [.open])
    }

    /// Sets the data of a znode regardless of its version.
    ///
    /// - Throws: the same errors as `set`.
    @discardableResult
    public func set(_ path: String, _ data: [UInt8]?) async throws(AviaryError) -> NodeStat {
        try await set(path, data, version: nil)
    }

    /// Sets the ACL of a znode regardless of its ACL version.
    @discardableResult
    public func setACL(_ path: String, _ acl: [AccessRule]) async throws(AviaryError) -> NodeStat {
        try await setACL(path, acl, version: nil)
    }

    /// Deletes a childless znode regardless of its version.
    ///
    /// - Throws: the same errors as `delete`.
    public func delete(_ path: String) async throws(AviaryError) { try await delete(path, version: nil) }

    /// Opens an additional session with a timeout of ten seconds.
    ///
    /// - Throws: the same errors as `openSession`.
    public func openSession() async throws(AviaryError) -> OpenedSession {
        try await openSession(timeoutMilliseconds: 10_000)
    }

    /// Builds and commits a transaction: all of its operations take effect, or none.
    ///
    /// - Throws: the errors of `commit`, or the error that `build` throws.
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
    /// Creates an ephemeral znode that belongs to this session and has the open ACL.
    ///
    /// - Throws: the same errors as `create`.
    @discardableResult
    public func create(_ path: String, _ data: [UInt8]? = []) async throws(AviaryError) -> (
        path: String, stat: NodeStat
    ) {
        try await create(path, data, mode: .ephemeral, access: [.open])
    }
}

extension String {
    /// The parent's path, or nil for the root or a string without a slash.
    package var parentPath: String? {
        guard utf8.count > 1, let slash = utf8.lastIndex(of: UInt8(ascii: "/")) else { return nil }
        return slash == startIndex ? "/" : String(self[..<slash])
    }

    var lastName: String { String(utf8: utf8.reversed().prefix { $0 != UInt8(ascii: "/") }.reversed()) }

    /// Returns the path of the child with the given name.
    package func appendingName(_ name: String) -> String { self == "/" ? "/" + name : self + "/" + name }
}
