internal import CoreTypes
internal import PosixIO
internal import ZnodeTree

/// A session that a program opens for somebody else. Access rules bind its reads, writes and events, as they bind a client of a server.
///
/// ```swift
/// let guest = try await store.openSession(for: [.init(scheme: "user", name: "billing")])
/// try await guest.set("/billing/rate", Array("7".utf8))
/// ```
///
/// Who that somebody is, the program has to find out. What the rules do not allow throws `notAuthorized`. The session ends when it
/// is closed, or nobody refers to it any more; then its watches end, and its calls throw `sessionExpired`.
public final class GuestSession: CoordinationStore {
    /// Somebody, as an `AccessRule` names them.
    public struct Identity: Hashable, Sendable {
        /// `user`, `x509`, `sasl`, `digest` or `ip`.
        public var scheme: String
        /// In the scheme's own form; for `ip` one address.
        public var name: String

        /// Somebody of a scheme.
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
            guard session.isOpen else { throw AviaryError(.sessionExpired, "the guest's session is over") }
            return session.store
        }
    }

    /// The data and the Stat of a znode.
    public func get(_ path: String) throws(AviaryError) -> AviaryCommon.Znode { try store.get(path, as: identities) }

    /// The Stat of a znode; nil if there is none.
    public func exists(_ path: String) throws(AviaryError) -> NodeStat? { try store.exists(path, as: identities) }

    /// The names of the first children of a znode, sorted.
    public func childNames(of path: String, limit: Int) throws(AviaryError) -> [String] {
        try store.children(of: path, after: nil, limit, false, as: identities).names
    }

    /// The access rules of a znode; their digests only for who may change them.
    public func access(of path: String) throws(AviaryError) -> [AccessRule] {
        try store.access(of: path, as: identities)
    }

    /// Lets the reads behind it see everything that was acknowledged anywhere before.
    public func sync() async throws(AviaryError) { try await store.sync() }

    /// Whether others write through other replicas.
    public var readsMayBeOld: Bool { session.store.readsMayBeOld }

    /// Watches a znode. Changes of what the guest may not read are left out; a watch that fires once ends with `notAuthorized` then.
    public func watch(_ path: String, _ scope: WatchScope) async throws(AviaryError) -> ZnodeEvents {
        try await store.watch(path, scope, for: session.local)
    }

    /// Creates a znode; an ephemeral one is this session's.
    @discardableResult
    public func create(
        _ path: String, _ data: [UInt8]?, mode: NodeMode, access: [AccessRule]
    ) async throws(AviaryError) -> (path: String, stat: NodeStat) {
        try await session.create(path, data, mode: mode, access: access)
    }

    /// Sets the data of a znode, if it has the given version; nil for any.
    @discardableResult
    public func set(_ path: String, _ data: [UInt8]?, version: Int32?) async throws(AviaryError) -> NodeStat {
        try await store.set(path, data, version: version, in: session.local)
    }

    /// Deletes a znode that has no children, if it has the given version; nil for any.
    public func delete(_ path: String, version: Int32?) async throws(AviaryError) {
        try await store.delete(path, version: version, in: session.local)
    }

    /// Sets the access rules of a znode, if it has the given access version; nil for any.
    @discardableResult
    public func setAccess(_ path: String, _ access: [AccessRule], version: Int32?) async throws(AviaryError) -> NodeStat
    {
        try await store.setAccess(path, access, version: version, in: session.local)
    }

    /// Commits what was put together: all of it takes effect, or nothing.
    @discardableResult
    public func commit(_ transaction: Transaction) async throws(AviaryError) -> [Transaction.Outcome] {
        try await session.commit(transaction)
    }

    /// Opens a further session of the same guest, which the same rules bind.
    public func openSession(timeoutMilliseconds: Int) async throws(AviaryError) -> Session {
        try await store.openSession(timeoutMilliseconds: timeoutMilliseconds, as: identities)
    }

    /// Ends the session, not the store.
    public func close() async throws(AviaryError) { try await session.close() }
}

extension MetadataStore {
    /// Opens a session for somebody whom access rules bind.
    ///
    /// - Parameters:
    ///   - identities: who that is; none for anybody.
    ///   - timeoutMilliseconds: how long its ephemerals outlive this process if it is killed.
    /// - Throws: `AviaryError`: `badArguments` for what is no identity; as `openSession`.
    public func openSession(
        for identities: [GuestSession.Identity], timeoutMilliseconds: Int = 10_000
    ) async throws(AviaryError) -> GuestSession {
        let addresses = identities.filter { $0.scheme == "ip" }.map { HostAddress($0.name)?.bytes }
        guard addresses.count <= 1, let address = addresses.isEmpty ? [] : addresses[0] else {
            throw AviaryError(.badArguments, "a guest comes from one address at most, such as 10.0.0.7")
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
                    "a guest has up to \(Identities.countMax) names, of the schemes user, x509, sasl and digest")
            }
        }
        let encoded = [UInt8](copying: bytes.bytes)
        return GuestSession(try await openSession(timeoutMilliseconds: timeoutMilliseconds, as: encoded), encoded)
    }
}
