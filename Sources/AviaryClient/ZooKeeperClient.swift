public import AviaryCommon
internal import CoreTypes
public import Logging
internal import Synchronization
internal import ZooKeeperWire

/// A client for `aviaryd` or Apache ZooKeeper 3.6 and later, with the same API as `MetadataStore`.
///
/// ```swift
/// let client = try await ZooKeeperClient.connect("10.0.0.1:2181,10.0.0.2:2181,10.0.0.3:2181")
/// try await client.create("/config", Array("v1".utf8))
/// print(try await client.get("/config").stat.version)
/// try await client.close()
/// ```
///
/// When a connection is lost, the client reconnects to the next server with the same session and resends its reads. A
/// write that was sent but not answered throws `outcomeUnknown`. A write that was not sent yet waits for as long as
/// `withTimeout` allows.
///
/// If the client reaches no server within the session timeout, the session expires and its ephemeral znodes are
/// deleted. Waiting writes then throw `sessionExpired`, and the client opens a new session. The same happens if the
/// servers were wiped, or lost writes that the client has seen.
public final class ZooKeeperClient: Sendable {
    /// The connection options. The defaults suit most programs.
    public struct Options: Sendable {
        /// The requested session timeout, in milliseconds. The server may adjust it. Ephemeral znodes are deleted this
        /// long after the program dies.
        public var sessionTimeoutMilliseconds = 10_000
        /// The maximum size of a request, in bytes. The client rejects larger requests, because a server closes the
        /// connection when a request exceeds its `jute.maxbuffer`.
        public var requestByteCountMax = 1_048_575
        /// The credentials with which the client authenticates. For the `digest` scheme, the secret is `user:password`.
        public var credentials: [(scheme: String, secret: String)] = []
        /// The SASL mechanism with which the client authenticates each connection, or nil for none.
        public var sasl: SASLCredentials?
        /// The files for connecting with TLS. Each server's certificate must match its host in the connect string.
        public var tls: TLSFiles?
        /// The logger for lost connections and expired sessions, or nil for no logging.
        public var logger: Logger?
        package var readOnlyServers = ReadOnlyServers.ignore
        /// Whether to ask for an admin connection, which needs no quorum and allows only `administer`.
        package var isAdmin = false
        /// How long a commit can wait for those of further closures. See `CallQueue`.
        package var commitHoldMilliseconds: Int64 = 10
        /// Replaces the network and the clock.
        package var runtime: (any ClientRuntime)?

        var effectiveLogger: Logger { logger ?? Logger(label: "aviary", factory: { _ in SwiftLogNoOpLogHandler() }) }
        var askedTimeoutMilliseconds: Int32 { Int32(clamping: max(sessionTimeoutMilliseconds, 1)) }

        /// Creates the default options.
        public init() {}
    }

    /// How a client treats a server in read-only mode.
    package enum ReadOnlyServers: Sendable {
        /// The server closes the connection without giving a reason.
        case ignore
        /// The client tries other servers, and names the read-only one if `connect` times out.
        case report
        /// The client stays, and does not look for a server with a quorum. Only for short-lived clients.
        case accept
    }

    let session: ClientSession
    let servers: [ServerAddress]
    let chroot: Chroot
    let options: Options
    /// Shared with the client's additional sessions.
    package let transactions: TransactionScheduler
    let views: SharedViews
    let pipeline = RemotePipeline()

    private init(
        _ session: ClientSession, _ servers: [ServerAddress], _ chroot: Chroot, _ options: Options,
        parent: ZooKeeperClient?
    ) {
        self.session = session
        self.servers = servers
        self.chroot = chroot
        self.options = options
        views = SharedViews(session, chroot)
        transactions =
            parent?.transactions
            ?? TransactionScheduler(
                root: chroot.prefix, commitByteCountMax: max(options.requestByteCountMax, 0) - RequestHeader.byteCount,
                viewLifetimeMilliseconds: 60_000, runtime: options.runtime ?? TaskRuntime())
    }

    deinit { closeSoon() }

    /// Opens a session. The client tries the servers until one responds or `withTimeout` ends the call.
    ///
    /// - Parameter servers: a comma-separated list of `host:port`, optionally followed by a chroot such as `/app`. All
    ///   paths of the client are then relative to that znode.
    /// - Throws: `AviaryError`: `badArguments`, `timedOut`, `cancelled`; `notAuthorized` if the server rejects the
    ///   credentials.
    public static func connect(_ servers: String, options: Options = Options()) async throws(AviaryError)
        -> ZooKeeperClient
    {
        let (addresses, chroot) = try Chroot.split(servers)
        return try await connect(addresses, chroot, options: options, isRenewed: true)
    }

    static func connect(
        _ servers: [ServerAddress], _ chroot: Chroot, options: Options, isRenewed: Bool, parent: ZooKeeperClient? = nil
    ) async throws(AviaryError) -> ZooKeeperClient {
        let runtime: any ClientRuntime
        if let injected = options.runtime { runtime = injected } else { runtime = try NetworkRuntime(options) }
        let session = ClientSession(
            SessionMachine(servers, chroot: chroot, options: options, isRenewed: isRenewed, runtime: runtime))
        session.start()
        let client = ZooKeeperClient(session, servers, chroot, options, parent: parent)
        // Wait for the session to open by sending a read. The server answers it only after the session is open.
        let outcome = await session.call(.exists, isRead: true, ClientCall.body("/", watch: false))
        if case .reply(let error, _, _) = outcome, error != .authFailed, error != .sessionClosedRequireSASLAuth {
            return client
        }
        if case .givenUp = outcome, let server = client.readOnlyServer {
            throw AviaryError(
                .timedOut,
                "\(server) has no quorum and is in read-only mode; restore the quorum, or read possibly stale data with "
                    + "aviaryctl get --read-only or ls --read-only")
        }
        let action = "connecting to \(servers.map { "\($0)" }.joined(separator: ","))"
        if case .givenUp = outcome, let reason = session.machine.lastFailure.withLock({ $0 }) {
            throw CallLimit.error("\(action)\(options.tls == nil ? "" : " with TLS") (\(reason))")
        }
        _ = try outcome.body(action)
        return client
    }

    /// Opens another session, with its own connection and ephemeral znodes. It is not replaced when it expires.
    ///
    /// - Throws: the same errors as `connect`.
    public func openSession(timeoutMilliseconds: Int = 10_000) async throws(AviaryError) -> ZooKeeperSession {
        var options = options
        options.sessionTimeoutMilliseconds = timeoutMilliseconds
        return ZooKeeperSession(
            try await Self.connect(servers, chroot, options: options, isRenewed: false, parent: self))
    }

    /// Whether the session and its ephemeral znodes are known to exist.
    ///
    /// This is false after the session expires, or when no server has responded for two thirds of the session timeout.
    /// It becomes true again when the client has reconnected.
    public var isOpen: Bool { session.machine.liveness.isOpen }

    /// The last server that accepted a connect request, if it is in read-only mode.
    package var readOnlyServer: String? { session.machine.readOnlyServer.withLock { $0 } }

    /// The ID of the current session.
    package var sessionID: UInt64 { session.machine.knownID.load(ordering: .relaxed) }

    /// The highest zxid that the client has seen.
    public var lastZxid: Int64 { session.machine.knownZxid.load(ordering: .relaxed) }

    /// Waits until `isOpen` becomes false or the task is cancelled.
    public func waitForEnd() async { await session.machine.liveness.waitForEnd() }

    /// Closes the session and deletes its ephemeral znodes.
    ///
    /// - Throws: `AviaryError`: `closed` if the client is already closed; `outcomeUnknown` if no server responds within
    ///   one second. In that case the client is closed anyway, and the session expires after its timeout.
    public func close() async throws(AviaryError) { _ = try await session.close().body("closing the session") }

    /// Closes the session in the background.
    public func closeSoon() { session.beginClosing { _ in } }

    // MARK: Reads

    /// Returns the data and Stat of a znode, read from the connected server.
    ///
    /// - Throws: `AviaryError`: `noNode`, `notAuthorized`, `timedOut`, `cancelled`, `closed`.
    public func get(_ path: String) async throws(AviaryError) -> Znode {
        let body = try await read(.getData, path, watch: false)
        return try body.decode(path) { reader throws(JuteError) in
            var data: [UInt8]?
            if let bytes = try reader.buffer() { data = [UInt8](copying: bytes) }
            let stat = NodeStat(try Stat(from: &reader))
            transactions.attempt?.noteRead(of: path, stat)
            return Znode(data: data, stat: stat, path: path)
        }
    }

    /// Returns the Stat of a znode, or nil if the znode does not exist.
    ///
    /// - Throws: the errors of `get`, except `noNode`.
    public func exists(_ path: String) async throws(AviaryError) -> NodeStat? {
        do throws(AviaryError) {
            let body = try await read(.exists, path, watch: false)
            let stat = try body.decode(path) { reader throws(JuteError) in NodeStat(try Stat(from: &reader)) }
            transactions.attempt?.noteRead(of: path, stat)
            return stat
        } catch {
            if error.code == .noNode { return nil }
            throw error
        }
    }

    /// Returns the names of all children of a znode, in the order of their UTF-8 bytes.
    ///
    /// - Throws: the same errors as `get`.
    public func children(of path: String) async throws(AviaryError) -> [String] {
        try await noteRead(.children, of: path)
        return try await read(.getChildren, path, watch: false).childNames(of: path)
    }

    /// Returns the names of a znode's children in pages, in the order of their UTF-8 bytes.
    ///
    /// A child that is created or deleted during the iteration may or may not appear. Every other child appears exactly
    /// once. If the server cannot page the list, the last page has all remaining names.
    public func childPages(of path: String) -> ChildNamePages { ChildNamePages(client: self, path: path) }

    /// Returns nil if the server cannot page this list.
    func childPage(of path: String, after: [UInt8], limit: Int32) async throws(AviaryError) -> ChildPage? {
        try await noteRead(.children, of: path)
        if CallLimit.isOver { throw CallLimit.error(path.short) }
        let bytes = ByteBuilder()
        ChildPageRequest(path: Array(try chroot.serverPath(path).utf8), after: after, limit: limit).encode(into: bytes)
        let outcome = await session.call(.childPage, isRead: true, [UInt8](copying: bytes.bytes))
        if case .reply(.throttledOperation, _, _) = outcome { return nil }
        if outcome.isUnsupported { return nil }
        return try outcome.body(path).decode(path) { reader throws(JuteError) in try ChildPage(from: &reader) }
    }

    /// Returns the ACL of a znode.
    ///
    /// - Throws: the same errors as `get`.
    public func acl(of path: String) async throws(AviaryError) -> [AccessRule] {
        do throws(AviaryError) {
            try await noteRead(.access, of: path)
        } catch {
            // The admin permission allows this read, but not its validation.
            guard error.code == .notAuthorized else { throw error }
        }
        let body = try await read(.getACL, path, watch: nil)
        return try body.decode(path) { reader throws(JuteError) in
            try ACL(from: &reader).entries.map { AccessRule($0) }
        }
    }

    /// Waits until the connected server has applied every write acknowledged before this call, so that subsequent reads
    /// see those writes.
    ///
    /// - Throws: `AviaryError`: `timedOut`, `cancelled`, `closed`.
    public func sync() async throws(AviaryError) { _ = try await read(.sync, "/", watch: nil) }

    /// Watches a znode, which does not have to exist. See `MetadataStore.watch`.
    ///
    /// Changes made while the client was disconnected are reported after it reconnects. Repeated changes are reported
    /// once, as the last of them. A `.subtree` watch cannot detect what it missed, so it ends with `overflow` after a
    /// lost connection. The program must then read the subtree again and set a new watch.
    ///
    /// - Throws: `AviaryError`: `badArguments`, `timedOut`, `cancelled`, `closed`.
    public func watch(_ path: String, _ scope: WatchScope) async throws(AviaryError) -> ZnodeEvents {
        try path.checkPath()
        if CallLimit.isOver { throw CallLimit.error(path.short) }
        let events = ZnodeEvents(owner: self)
        let firesOnce = scope == .nextChange || scope == .nextChildrenChange
        let serverPath = try chroot.serverPath(path)
        let (number, outcome) = await session.watch(serverPath, scope, WatchStream(events, firesOnce: firesOnce))
        do throws(AviaryError) {
            _ = try outcome.body(path)
        } catch {
            if error.code != .noNode {
                session.unwatch(number)
                throw error
            }
        }
        events.onEnd { [session] in session.unwatch(number) }
        return events
    }

    // MARK: Writes

    /// Creates a znode. An ephemeral znode belongs to this client's session. See `MetadataStore.create`.
    ///
    /// - Throws: the errors of `MetadataStore.create`, and `notAuthorized`, `outcomeUnknown`, `timedOut`, `cancelled`.
    @discardableResult
    public func create(
        _ path: String, _ data: [UInt8]? = [], mode: NodeMode = .persistent, access: [AccessRule] = [.open]
    ) async throws(AviaryError) -> (path: String, stat: NodeStat) {
        if transactions.fence != nil {
            return try await commit(Transaction(.create(path, data, mode, access))).onlyResult(at: path)
        }
        let body = try await write(mode.operation, path, mode: mode) { bytes, path in
            bytes.append(
                createRequest: path, data: data, acl: ACL(access), mode: mode.createMode,
                ttlMilliseconds: mode.timeToLiveMilliseconds)
        }
        return try body.decode(path) { reader throws(JuteError) in
            let created = String(decoding: [UInt8](copying: try reader.string()), as: UTF8.self)
            return (chroot.clientPath(created), NodeStat(try Stat(from: &reader)))
        }
    }

    /// Sets the data of a znode if its version matches. A nil `version` matches any version. See `MetadataStore.set`.
    @discardableResult
    public func set(_ path: String, _ data: [UInt8]?, version: Int32? = nil) async throws(AviaryError) -> NodeStat {
        if transactions.fence != nil {
            return try await commit(Transaction(.set(path, data, version ?? -1))).onlyResult(at: path).stat
        }
        let body = try await write(.setData, path) { bytes, path in
            bytes.append(setDataRequest: path, data: data, version: version ?? -1)
        }
        return try body.decode(path) { reader throws(JuteError) in NodeStat(try Stat(from: &reader)) }
    }

    /// Deletes a childless znode if its version matches. A nil `version` matches any version. See
    /// `MetadataStore.delete`.
    public func delete(_ path: String, version: Int32? = nil) async throws(AviaryError) {
        if transactions.fence != nil {
            try await commit(Transaction(.delete(path, version ?? -1)))
        } else {
            _ = try await write(.delete, path) { $0.append(deleteRequest: $1, version: version ?? -1) }
        }
    }

    /// Sets the ACL of a znode if its ACL version matches. A nil `version` matches any version.
    @discardableResult
    public func setACL(
        _ path: String, _ access: [AccessRule], version: Int32? = nil
    ) async throws(AviaryError) -> NodeStat {
        func send(_ version: Int32) async throws(AviaryError) -> NodeStat {
            let body = try await write(.setACL, path) {
                $0.append(setACLRequest: $1, acl: ACL(access), version: version)
            }
            return try body.decode(path) { reader throws(JuteError) in NodeStat(try Stat(from: &reader)) }
        }
        guard let fence = transactions.fence else { return try await send(version ?? -1) }
        return try await fence.setACL(of: path, version: version, in: self, with: send)
    }

    /// Builds and commits a transaction: all of its operations take effect, or none. See `MetadataStore.transaction`.
    ///
    /// With a ZooKeeper 3.8 server, the Stat of a created znode is read separately, just after the transaction.
    @discardableResult
    public nonisolated(nonsending) func transaction(
        _ build: (inout Transaction) throws -> Void
    ) async throws -> [Transaction.Outcome] {
        var transaction = Transaction()
        try build(&transaction)
        return try await commit(transaction)
    }

    /// Commits a transaction atomically. See `transaction`.
    @discardableResult
    public func commit(_ transaction: Transaction) async throws(AviaryError) -> [Transaction.Outcome] {
        guard let fence = transactions.fence else { return try await send(transaction) }
        return try await fence.commit(transaction) { all throws(AviaryError) in try await send(all) }
    }

    private func send(_ transaction: Transaction) async throws(AviaryError) -> [Transaction.Outcome] {
        let bytes = ByteBuilder()
        try chroot.serverTransaction(transaction).encode(into: bytes)
        let outcome = try await send(.multi, bytes, "transaction")
        // The reply to a failed multi has an error code, and also per-operation results. Prefer the results, because
        // they identify the operation that failed.
        var body = ResultBody(copying: RawSpan())
        if case .reply(_, let results, _) = outcome { body = results }
        if body.bytes.byteCount == 0 { body = try outcome.body("transaction") }
        return await complete(try transaction.outcomes(body))
    }

    /// Removes the chroot from the paths that a transaction created. Also fills in their Stats, which ZooKeeper 3.8
    /// omits from the reply. A znode that the same transaction also deleted cannot be read, so its Stat stays empty.
    private func complete(_ outcomes: [Transaction.Outcome]) async -> [Transaction.Outcome] {
        var outcomes = outcomes
        for (index, outcome) in outcomes.enumerated() {
            guard case .created(let serverPath, var stat) = outcome else { continue }
            let path = chroot.clientPath(serverPath)
            // Errors are ignored, because the transaction has already committed.
            if stat.createdZxid == 0, let found = try? await statUnvalidated(path) { stat = found }
            outcomes[index] = .created(path: path, stat: stat)
        }
        return outcomes
    }

    // MARK: Sending requests

    /// Sends a control message that is safe to repeat. Returns the response, or nil if the server lacks the extension.
    package func administer(_ request: String) async throws(AviaryError) -> (text: String, bytes: [UInt8])? {
        let outcome = await session.call(.administer, isRead: true, ClientCall.body(request, watch: nil))
        if outcome.isUnsupported { return nil }
        return try outcome.body("admin request").decode("admin request") { reader throws(JuteError) in
            let text = String(decoding: [UInt8](copying: try reader.string()), as: UTF8.self)
            return (text: text, bytes: reader.remaining > 0 ? [UInt8](copying: try reader.string()) : [])
        }
    }

    private func read(_ operation: OpCode, _ path: String, watch: Bool?) async throws(AviaryError) -> ResultBody {
        if CallLimit.isOver { throw CallLimit.error(path.short) }
        let body = ClientCall.body(try chroot.serverPath(path), watch: watch)
        let outcome = await session.call(operation, isRead: true, body)
        if case .reply(.noNode, _, _) = outcome { transactions.attempt?.noteRead(of: path, nil) }
        return try outcome.body(path)
    }

    private func send(_ operation: OpCode, _ bytes: ByteBuilder, _ name: String) async throws(AviaryError)
        -> CallOutcome
    {
        let count = bytes.count + RequestHeader.byteCount
        guard count <= options.requestByteCountMax else {
            throw AviaryError(
                .tooLarge, "\(name.short): a request of \(count) bytes; the limit is \(options.requestByteCountMax)")
        }
        var direct: OpenAttempt.DirectWrite?
        if transactions.checksWrites {
            direct = try await transactions.admit(operation, to: self) { $0.append(bytes.bytes) }
        }
        if CallLimit.isGivenUp { throw CallLimit.error(name.short) }
        let outcome = await session.call(operation, isRead: false, [UInt8](copying: bytes.bytes))
        switch outcome {
        case .reply(let error, let reply, _): direct?.finish(error, reply)
        case .givenUp, .refused, .sessionOver, .unauthenticated: direct?.forget()
        case .unknown, .failed, .closed: break
        }
        return outcome
    }

    private func write(
        _ operation: OpCode, _ path: String, mode: NodeMode? = nil, _ fill: (ByteBuilder, _ serverPath: String) -> Void
    ) async throws(AviaryError) -> ResultBody {
        let bytes = ByteBuilder()
        fill(bytes, try chroot.serverPath(path, mode: mode))
        return try await send(operation, bytes, path).body(path, mode: mode)
    }
}

extension ZooKeeperClient: CoordinationStore {
    /// Always true, because the connected server can lag behind other clients' writes.
    public var readsMayBeStale: Bool { true }

    /// Returns the first `limit` child names of a znode, in sorted order. With a limit of up to 1,000, an Aviary server
    /// usually sends only those names.
    ///
    /// - Throws: the errors of `children`, and `badArguments` if `limit` is less than 1.
    public func childNames(of path: String, limit: Int) async throws(AviaryError) -> [String] {
        guard limit > 0 else { throw AviaryError(.badArguments, "invalid page limit \(limit): it must be at least 1") }
        if limit <= ChildPageRequest.countMax, let page = try await childPage(of: path, after: [], limit: Int32(limit)),
            page.isLast || page.names.count == limit && page.names.last?.mayTie == false
        {
            return page.names.sortedNames
        }
        return Array(try await children(of: path).prefix(limit))
    }
}
