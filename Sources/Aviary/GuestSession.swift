internal import CoreTypes
internal import PosixIO
internal import ZnodeTree

/// A session whose reads, writes and watch events are checked against ACLs, like those of a server's client.
///
/// ```swift
/// let guest = try await store.openSession(for: [.init(scheme: "user", name: "billing")])
/// try await guest.set("/billing/rate", Array("7".utf8))
/// ```
///
/// A program opens such a session on behalf of a user, and must authenticate that user itself. Operations that the ACLs
/// deny throw `notAuthorized`. The session ends when it is closed or its last reference is released. Its watches then
/// end, and its calls throw `sessionExpired`.
public final class GuestSession: CoordinationStore {
    /// An authenticated identity, in the form that an `AccessRule` uses.
    public struct Identity: Hashable, Sendable {
        /// The authentication scheme: `user`, `x509`, `sasl`, `digest` or `ip`.
        public var scheme: String
        /// The ID, in the scheme's format. For `ip`, this is a single address.
        public var name: String

        /// Creates an identity.
        public init(scheme: String, name: String) {
            self.scheme = scheme
            self.name = name
        }
    }

    private let session: Session
    private let identities: [UInt8]

    fileprivate init(_ session: Session, _ identities: [UInt8]) {
        self.session = session
        self.identities = identities
    }

    deinit { session.closeSoon() }

    private var store: MetadataStore {
        get throws(AviaryError) {
            guard session.isOpen else { throw AviaryError(.sessionExpired, "the ACL-checked session has ended") }
            return session.store
        }
    }

    /// Returns the data and Stat of a znode.
    public func get(_ path: String) throws(AviaryError) -> AviaryCommon.Znode { try store.get(path, as: identities) }

    /// Returns the Stat of a znode, or nil if the znode does not exist.
    public func exists(_ path: String) throws(AviaryError) -> NodeStat? { try store.exists(path, as: identities) }

    /// Returns the first `limit` child names of a znode, in sorted order.
    public func childNames(of path: String, limit: Int) throws(AviaryError) -> [String] {
        try store.children(of: path, after: nil, limit, false, as: identities).names
    }

    /// Returns the ACL of a znode. Password digests are hidden unless the session may change the ACL.
    public func acl(of path: String) throws(AviaryError) -> [AccessRule] {
        try store.acl(of: path, as: identities)
    }

    /// Waits until subsequent reads see every write that any replica acknowledged before this call.
    public func sync() async throws(AviaryError) { try await store.sync() }

    /// Whether reads can be stale, because other replicas also accept writes.
    public var readsMayBeStale: Bool { session.store.readsMayBeStale }

    /// Watches a znode. Changes to znodes that the session may not read are not reported. If such a change triggers a
    /// one-time watch, the watch ends with `notAuthorized`.
    public func watch(_ path: String, _ scope: WatchScope) async throws(AviaryError) -> ZnodeEvents {
        try await store.watch(path, scope, for: session.local)
    }

    /// Creates a znode. An ephemeral znode belongs to this session.
    @discardableResult
    public func create(
        _ path: String, _ data: [UInt8]?, mode: NodeMode, access: [AccessRule]
    ) async throws(AviaryError) -> (path: String, stat: NodeStat) {
        try await session.create(path, data, mode: mode, access: access)
    }

    /// Sets the data of a znode if its version matches. A nil `version` matches any version.
    @discardableResult
    public func set(_ path: String, _ data: [UInt8]?, version: Int32?) async throws(AviaryError) -> NodeStat {
        try await store.set(path, data, version: version, in: session.local)
    }

    /// Deletes a childless znode if its version matches. A nil `version` matches any version.
    public func delete(_ path: String, version: Int32?) async throws(AviaryError) {
        try await store.delete(path, version: version, in: session.local)
    }

    /// Sets the ACL of a znode if its ACL version matches. A nil `version` matches any version.
    @discardableResult
    public func setACL(_ path: String, _ access: [AccessRule], version: Int32?) async throws(AviaryError) -> NodeStat {
        try await store.setACL(path, access, version: version, in: session.local)
    }

    /// Commits a transaction atomically.
    @discardableResult
    public func commit(_ transaction: Transaction) async throws(AviaryError) -> [Transaction.Outcome] {
        try await session.commit(transaction)
    }

    /// Opens another session with the same identities and ACL checks.
    public func openSession(timeoutMilliseconds: Int) async throws(AviaryError) -> Session {
        try await store.openSession(timeoutMilliseconds: timeoutMilliseconds, as: identities)
    }

    /// Closes the session. The store stays open.
    public func close() async throws(AviaryError) { try await session.close() }
}

extension GuestSession: ScheduledWriter {
    package var transactions: TransactionScheduler { session.store.transactions }
}

extension MetadataStore {
    /// Opens a session whose operations are checked against ACLs.
    ///
    /// - Parameters:
    ///   - identities: the identities to act as. Pass none for an anonymous session.
    ///   - timeoutMilliseconds: how long the session's ephemeral znodes remain if this process is killed. A
    ///     cluster uses at least 1,000.
    /// - Throws: `AviaryError`: `badArguments` for an invalid identity, and the errors of `openSession`.
    public func openSession(
        for identities: [GuestSession.Identity], timeoutMilliseconds: Int = 10_000
    ) async throws(AviaryError) -> GuestSession {
        let addresses = identities.filter { $0.scheme == "ip" }.map { HostAddress($0.name)?.bytes }
        guard addresses.count <= 1, let address = addresses.isEmpty ? [] : addresses[0] else {
            throw AviaryError(.badArguments, "invalid ip identity: specify at most one IP address, such as 10.0.0.7")
        }
        let bytes = ByteBuilder()
        Identities.begin(address: address, into: bytes)
        for identity in identities where identity.scheme != "ip" {
            guard ["user", "x509", "sasl", "digest"].contains(identity.scheme), !identity.name.isEmpty,
                Identities.add(
                    scheme: Array(identity.scheme.utf8), id: Array(identity.name.utf8), addressByteCount: address.count,
                    to: bytes)
            else {
                throw AviaryError(
                    .badArguments,
                    """
                    invalid identities: specify at most \(Identities.countMax) non-empty names with scheme \
                    user, x509, sasl or digest
                    """)
            }
        }
        let encoded = [UInt8](copying: bytes.bytes)
        return GuestSession(try await openSession(timeoutMilliseconds: timeoutMilliseconds, as: encoded), encoded)
    }
}
