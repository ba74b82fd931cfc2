public import AviaryCommon
internal import CoreTypes
public import Logging
internal import NIOPosix
internal import Synchronization
internal import TLS
internal import ZooKeeperWire

/// A client of `aviaryd`, or of Apache ZooKeeper 3.6 and later, with the calls of `MetadataStore`.
///
/// ```swift
/// let client = try await ZooKeeperClient.connect("10.0.0.1:2181,10.0.0.2:2181,10.0.0.3:2181")
/// try await client.create("/config", Array("v1".utf8))
/// print(try await client.get("/config").stat.version)
/// try await client.close()
/// ```
///
/// When a connection ends the client goes on at the next server, with the same session. Reads are then sent again. A write that
/// had no answer yet throws `outcomeUnknown`; one that was not sent waits, for as long as `withTimeout` allows.
///
/// If no server was reached for longer than the session's timeout, the ephemerals are gone; a new session takes its place, and
/// writes that waited throw `sessionExpired`.
public final class ZooKeeperClient: Sendable {
    /// How a client connects. The defaults are good for most programs.
    public struct Options: Sendable {
        /// How long the ephemerals outlive a program that is gone, in milliseconds, if the server allows it.
        public var sessionTimeoutMilliseconds = 10_000
        /// The most bytes of one request; more is refused. A server closes the connection at more than its `jute.maxbuffer`.
        public var requestByteCountMax = 1_048_575
        /// What the client proves to be, for access rules of that scheme: for `digest`, `user:password`.
        public var credentials: [(scheme: String, secret: String)] = []
        /// With these it speaks TLS, to servers whose certificates are for the hosts that it names.
        public var tls: TLSFiles?
        /// Is told of lost connections and sessions; nil for nobody.
        public var logger: Logger?

        /// The defaults.
        public init() {}
    }

    private let session: ClientSession
    private let servers: [ServerAddress]
    private let options: Options

    private init(_ session: ClientSession, _ servers: [ServerAddress], _ options: Options) {
        self.session = session
        self.servers = servers
        self.options = options
    }

    deinit { closeSoon() }

    /// Opens a session at one of the servers. They are tried until one answers, or `withTimeout` ends that.
    ///
    /// - Parameter servers: `host:port`, with commas between several.
    /// - Throws: `AviaryError`: `badArguments`, `timedOut`, `cancelled`; `notAuthorized` if credentials are not taken.
    public static func connect(_ servers: String, options: Options = Options()) async throws(AviaryError)
        -> ZooKeeperClient
    {
        try await connect(try ServerAddress.parse(servers), options: options, isRenewed: true)
    }

    private static func connect(
        _ servers: [ServerAddress], options: Options, isRenewed: Bool
    ) async throws(AviaryError) -> ZooKeeperClient {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let logger = options.logger ?? Logger(label: "aviary", factory: { _ in SwiftLogNoOpLogHandler() })
        let keys: WatchedFiles<TLSKeys>?
        do {
            keys = try options.tls.map {
                try TLSKeys.load(
                    TLSSettings(
                        keyStore: $0.keyStore, trustStore: $0.trustStore, password: $0.password, revoked: $0.revoked))
            }
        } catch {
            throw AviaryError(.badArguments, "\(error)")
        }
        let session = ClientSession(
            servers, timeoutMilliseconds: options.sessionTimeoutMilliseconds, isRenewed: isRenewed,
            credentials: options.credentials, keys: keys, loop: loop, logger: logger)
        session.start()
        let client = ZooKeeperClient(session, servers, options)
        // The first answer is behind the opening of the session.
        let outcome = await session.call(.exists, isRead: true, ClientCall.body("/", watch: false))
        if case .reply(let error, _, _) = outcome, error != .authFailed, error != .sessionClosedRequireSASLAuth {
            return client
        }
        if case .givenUp = outcome, keys != nil, let reason = session.lastFailure.withLock({ $0 }) {
            throw CallLimit.error("connecting with TLS (\(reason))")
        }
        _ = try outcome.body("connecting with \(servers.map { "\($0)" }.joined(separator: ","))")
        return client
    }

    /// Opens another session, with ephemerals of its own, over a connection of its own. It is not renewed when it has expired.
    ///
    /// - Throws: as `connect`.
    public func openSession(timeoutMilliseconds: Int = 10_000) async throws(AviaryError) -> ZooKeeperSession {
        var options = options
        options.sessionTimeoutMilliseconds = timeoutMilliseconds
        return ZooKeeperSession(try await Self.connect(servers, options: options, isRenewed: false))
    }

    /// Whether the ephemerals are there for all to see, as far as this program can know: false after an expiry, and when no
    /// server has answered for two thirds of the session's timeout. Behind that it is true again.
    public var isOpen: Bool { session.isOpen }

    /// The highest zxid that a server has told of so far.
    public var lastZxid: Int64 { session.knownZxid.load(ordering: .relaxed) }

    /// Returns when `isOpen` has become false, or when the task is cancelled.
    public func waitForEnd() async { await session.ending.wait() }

    /// Ends the session, and with it its ephemerals.
    ///
    /// - Throws: `AviaryError`: `closed` if it was; `outcomeUnknown` if no server has answered within a second: the client is closed
    ///   then, and the session ends by its timeout.
    public func close() async throws(AviaryError) { _ = try await session.close().body("the end of the session") }

    /// The same, without waiting for it.
    public func closeSoon() { session.beginClosing { _ in } }

    // MARK: Reads

    /// The data and the Stat of a znode, as the server has it that this client is connected with.
    ///
    /// - Throws: `AviaryError`: `noNode`, `notAuthorized`, `timedOut`, `cancelled`, `closed`.
    public func get(_ path: String) async throws(AviaryError) -> Znode {
        let body = try await read(.getData, path, ClientCall.body(path, watch: false))
        return try body.decode(path) { reader throws(JuteError) in
            var data: [UInt8]?
            if let bytes = try reader.buffer() { data = [UInt8](copying: bytes) }
            return Znode(data: data, stat: NodeStat(try Stat(from: &reader)))
        }
    }

    /// The Stat of a znode; nil if there is none.
    ///
    /// - Throws: as `get`, but `noNode`.
    public func exists(_ path: String) async throws(AviaryError) -> NodeStat? {
        do throws(AviaryError) {
            let body = try await read(.exists, path, ClientCall.body(path, watch: false))
            return try body.decode(path) { reader throws(JuteError) in NodeStat(try Stat(from: &reader)) }
        } catch {
            if error.code == .noNode { return nil }
            throw error
        }
    }

    /// The names of all children of a znode, sorted.
    ///
    /// - Throws: as `get`.
    public func children(of path: String) async throws(AviaryError) -> [String] {
        let body = try await read(.getChildren, path, ClientCall.body(path, watch: false))
        return try body.decode(path) { reader throws(JuteError) in
            var names: [String] = []
            for _ in 0..<(try reader.vectorCount(elementByteCountMin: 4) ?? 0) {
                names.append(String(decoding: [UInt8](copying: try reader.string()), as: UTF8.self))
            }
            return names.sorted()
        }
    }

    /// The access rules of a znode.
    ///
    /// - Throws: as `get`.
    public func access(of path: String) async throws(AviaryError) -> [AccessRule] {
        let body = try await read(.getACL, path, ClientCall.body(path, watch: nil))
        return try body.decode(path) { reader throws(JuteError) in
            try AccessList(from: &reader).entries.map { AccessRule($0) }
        }
    }

    /// Returns when the server has everything that was acknowledged anywhere before: a read that follows sees it.
    ///
    /// - Throws: `AviaryError`: `timedOut`, `cancelled`, `closed`.
    public func sync() async throws(AviaryError) { _ = try await read(.sync, "/", ClientCall.body("/", watch: nil)) }

    /// Watches a znode, which need not exist: see `MetadataStore.watch`.
    ///
    /// What changed while no server was connected is told behind it; of several changes the last. A `.subtree` watch cannot know
    /// what it missed: it ends with `overflow` when a connection was lost, and the program reads anew and watches again.
    ///
    /// - Throws: `AviaryError`: `badArguments`, `timedOut`, `cancelled`, `closed`.
    public func watch(_ path: String, _ scope: WatchScope) async throws(AviaryError) -> ZnodeEvents {
        try path.checkPath()
        if CallLimit.isOver { throw CallLimit.error(path.short) }
        let events = ZnodeEvents(owner: self)
        let firesOnce = scope == .nextChange || scope == .nextChildrenChange
        let (number, outcome) = await session.watch(path, scope, WatchStream(events, firesOnce: firesOnce))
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

    /// Creates a znode; an ephemeral one goes with this client's session. See `MetadataStore.create`.
    ///
    /// - Throws: as `MetadataStore.create`, and `notAuthorized`, `outcomeUnknown`, `timedOut`, `cancelled`.
    @discardableResult
    public func create(
        _ path: String, _ data: [UInt8]? = [], mode: NodeMode = .persistent, access: [AccessRule] = [.open]
    ) async throws(AviaryError) -> (path: String, stat: NodeStat) {
        let body = try await write(mode.operation, path, mode: mode) { bytes in
            bytes.append(
                createRequest: path, data: data, accessList: AccessList(access), mode: mode.createMode,
                ttlMilliseconds: mode.timeToLiveMilliseconds)
        }
        return try body.decode(path) { reader throws(JuteError) in
            let created = String(decoding: [UInt8](copying: try reader.string()), as: UTF8.self)
            return (created, NodeStat(try Stat(from: &reader)))
        }
    }

    /// Sets the data of a znode, if it has the given version; nil for any. See `MetadataStore.set`.
    @discardableResult
    public func set(_ path: String, _ data: [UInt8]?, version: Int32? = nil) async throws(AviaryError) -> NodeStat {
        let body = try await write(.setData, path) { bytes in
            bytes.append(setDataRequest: path, data: data, version: version ?? -1)
        }
        return try body.decode(path) { reader throws(JuteError) in NodeStat(try Stat(from: &reader)) }
    }

    /// Deletes a znode that has no children, if it has the given version; nil for any. See `MetadataStore.delete`.
    public func delete(_ path: String, version: Int32? = nil) async throws(AviaryError) {
        _ = try await write(.delete, path) { $0.append(deleteRequest: path, version: version ?? -1) }
    }

    /// Sets the access rules of a znode, if it has the given access version; nil for any.
    @discardableResult
    public func setAccess(
        _ path: String, _ access: [AccessRule], version: Int32? = nil
    ) async throws(AviaryError) -> NodeStat {
        let body = try await write(.setACL, path) { bytes in
            bytes.append(setACLRequest: path, accessList: AccessList(access), version: version ?? -1)
        }
        return try body.decode(path) { reader throws(JuteError) in NodeStat(try Stat(from: &reader)) }
    }

    /// Builds and commits a transaction: all of its operations take effect, or none. See `MetadataStore.transaction`.
    ///
    /// The Stat of a created znode is that of a moment behind the transaction if the server is ZooKeeper 3.8.
    @discardableResult
    public nonisolated(nonsending) func transaction(
        _ build: (inout Transaction) throws -> Void
    ) async throws -> [Transaction.Outcome] {
        var transaction = Transaction()
        try build(&transaction)
        return try await commit(transaction)
    }

    /// Commits a transaction that was put together: see `transaction`.
    @discardableResult
    public func commit(_ transaction: Transaction) async throws(AviaryError) -> [Transaction.Outcome] {
        if CallLimit.isOver { throw CallLimit.error("transaction") }
        let bytes = ByteBuilder()
        transaction.encode(into: bytes)
        try checkSize(bytes, "transaction")
        let outcome = await session.call(.multi, isRead: false, [UInt8](copying: bytes.bytes))
        // A multi that failed has an error, and the results that say which operation it was.
        var body = ResultBody(copying: RawSpan())
        if case .reply(_, let results, _) = outcome { body = results }
        if body.bytes.byteCount == 0 { body = try outcome.body("transaction") }
        return await complete(try transaction.outcomes(body))
    }

    /// Looks up what ZooKeeper 3.8 does not tell of created znodes. One that the transaction has deleted has no Stat.
    private func complete(_ outcomes: [Transaction.Outcome]) async -> [Transaction.Outcome] {
        var outcomes = outcomes
        for (index, outcome) in outcomes.enumerated() {
            guard case .created(let path, let stat) = outcome, stat.createdZxid == 0 else { continue }
            // The transaction is done, whatever becomes of this.
            if let found = try? await exists(path) { outcomes[index] = .created(path: path, stat: found) }
        }
        return outcomes
    }

    // MARK: Inside

    private func read(_ operation: OpCode, _ path: String, _ body: [UInt8]) async throws(AviaryError) -> ResultBody {
        if CallLimit.isOver { throw CallLimit.error(path.short) }
        return try await session.call(operation, isRead: true, body).body(path)
    }

    private func checkSize(_ bytes: ByteBuilder, _ name: String) throws(AviaryError) {
        let count = bytes.count + RequestHeader.byteCount
        guard count > options.requestByteCountMax else { return }
        throw AviaryError(
            .tooLarge, "\(name.short): a request of \(count) bytes; the limit is \(options.requestByteCountMax)")
    }

    private func write(
        _ operation: OpCode, _ path: String, mode: NodeMode? = nil, _ fill: (ByteBuilder) -> Void
    ) async throws(AviaryError) -> ResultBody {
        if CallLimit.isOver { throw CallLimit.error(path.short) }
        let bytes = ByteBuilder()
        fill(bytes)
        try checkSize(bytes, path)
        return try await session.call(operation, isRead: false, [UInt8](copying: bytes.bytes)).body(path, mode: mode)
    }
}

extension CallOutcome {
    /// What follows the reply header, or what is thrown to the one who waits.
    func body(_ path: String, mode: NodeMode? = nil) throws(AviaryError) -> ResultBody {
        switch self {
        case .reply(.ok, let body, _): return body
        case .reply(let error, _, _): throw AviaryError(error, path: path, mode: mode)
        case .unknown:
            throw AviaryError(
                .outcomeUnknown,
                "\(path.short): it was sent and has no answer; it may be done or not: look before you do it again")
        case .givenUp: throw CallLimit.error(path.short)
        case .refused:
            throw AviaryError(.notReady, "\(path.short): no server is there, and very many requests wait for one")
        case .failed(let count):
            throw AviaryError(
                .notReady, "\(path.short): \(count) connections ended before the answer, perhaps because of it")
        case .sessionOver: throw AviaryError(.sessionExpired, "\(path.short): not done, since the session is over")
        case .closed: throw AviaryError(.closed, "the client is closed")
        }
    }
}

extension ResultBody {
    /// Reads a reply.
    func decode<Value>(
        _ path: String, _ read: (inout JuteReader) throws(JuteError) -> Value
    ) throws(AviaryError) -> Value {
        do throws(JuteError) {
            var reader = JuteReader(bytes)
            return try read(&reader)
        } catch {
            throw AviaryError(.system, "\(path.short): the server's answer cannot be read: \(error)")
        }
    }
}

extension ZooKeeperClient: CoordinationStore {
    /// True: other clients write too.
    public var readsMayBeOld: Bool { true }

    /// The names of the first children of a znode, sorted. The server sends all.
    ///
    /// - Throws: as `children`, and `badArguments` for a limit below 1.
    public func childNames(of path: String, limit: Int) async throws(AviaryError) -> [String] {
        guard limit > 0 else { throw AviaryError(.badArguments, "a page of \(limit) children; ask for at least 1") }
        return Array(try await children(of: path).prefix(limit))
    }
}
