package import CoreTypes
internal import DequeModule

/// The state machine of one client connection. It decides how each request is handled and orders the replies.
///
/// It is a pure value, with no channel, clock or engine. A connection first awaits its connect request. It is `ahead`
/// while the client has seen a newer zxid than this replica, and `connecting` until its session command is applied. It
/// is then `served`. A `closing` connection accepts no more requests and ends after the last reply.
///
/// Invariants:
/// - Replies are sent in request order: only the head of the queue is answered.
/// - A local request executes after all earlier requests are answered, so it sees its connection's own writes.
/// - A request that is not a command, such as a read, never sees a later write of its connection. Such a request may
///   have to wait in the queue. The next command is then marked, and the engine pauses before executing it.
/// - Commands have the sequence numbers 1, 2, 3, ... in request order, without gaps.
@usableFromInline
package struct ConnectionStateMachine {
    @usableFromInline
    package enum Phase: Equatable {
        case awaitingConnect
        /// The client has seen a zxid that this replica has not applied yet. The connect request is checked again when
        /// the replica has applied more.
        case ahead
        /// The session is being opened or attached. Requests that the client has already sent stay unread.
        case connecting
        case served
        /// The connection ends after all outstanding requests are answered.
        case closing
        /// The connection has ended, and nothing more is sent.
        case closed

        /// Implemented by hand, because other modules would call the compiler-synthesised `==` through a witness table,
        /// which is slower.
        @inlinable
        package static func == (left: Phase, right: Phase) -> Bool {
            unsafe unsafeBitCast(left, to: UInt8.self) == unsafeBitCast(right, to: UInt8.self)
        }

        @inlinable
        package static func != (left: Phase, right: Phase) -> Bool { !(left == right) }
    }

    /// How the caller must handle a connect request.
    package enum ConnectAction: Equatable {
        case open(timeoutMilliseconds: UInt32)
        case attach(session: SessionID, password: SessionPassword, timeoutMilliseconds: UInt32)
        /// Send this response and close the connection.
        case refuse(ConnectResponse)
        /// The client has seen a newer zxid: check the request again after this replica has applied more. The caller
        /// should not wait long, so that the client can try another server.
        case hold
        /// Close without a response: the client has seen a zxid that this standalone server does not have.
        case closeBehind
    }

    /// How the caller must handle a request.
    package enum RequestAction: Equatable {
        /// Submit the request as the command with this sequence number. If `followsWaiting` is true, an earlier request
        /// of this connection, such as a read, is still queued and must not see this write. The engine must
        /// let that request execute before this command.
        case submit(sequence: UInt64, followsWaiting: Bool)
        /// The request is a `sync` or a linearizable read, which must wait until this replica has caught up. Keep its
        /// body for the reply, and ask the engine for a barrier: a notification, identified by `token`, that it has
        /// caught up. If `followsCommands` is true, the barrier must also wait for the commands submitted before it.
        case barrier(token: UInt64, followsCommands: Bool)
        /// Execute the request now.
        case execute
        /// Keep the request body. `nextReady` returns the request when all earlier requests are answered.
        case keep
        /// Reply with this error now.
        case fail(ErrorCode)
        /// Do nothing now. The reply's error code is already known, and `nextReady` returns the request when all
        /// earlier requests are answered.
        case wait
        /// Do nothing, because the connection is closing.
        case ignore
    }

    package private(set) var phase = Phase.awaitingConnect
    package private(set) var session = SessionID.none
    package private(set) var timeoutMilliseconds: UInt32 = 0
    /// The password of the new session, or the password that the client presented. It is unverified while connecting.
    package private(set) var password = SessionPassword.zero
    /// Whether the connect request had the read-only flag. The response must then have it too.
    private var hasReadOnlyFlag = false
    /// Whether this is a read-only session, served without a quorum. Requests that need a quorum fail with
    /// `notReadOnly`.
    package private(set) var isReadOnly = false
    /// Whether this is an admin connection, which has no session in the tree and no access to znodes.
    package private(set) var isAdmin = false
    /// Whether a read of znodes sees every write that any server acknowledged before the read arrived.
    package var readsAreLinearizable = false
    /// Whether all queued requests are linearizable reads.
    private var onlyReadsWait = false
    private var queue = Deque<Outstanding>()
    package private(set) var nextSequence: UInt64 = 1
    private var nextToken: UInt64 = 1

    package init() {}

    /// The number of requests that are accepted but not answered.
    package var outstandingCount: Int { queue.count }

    /// Whether the only remaining step is to close the channel.
    package var isFinished: Bool { phase == .closed || (phase == .closing && queue.isEmpty) }

    // MARK: Connecting

    /// Handles the connect request, either on arrival or again after `hold`.
    ///
    /// - Parameters:
    ///   - newPassword: 16 secure random bytes, used if the client asks for a new session.
    ///   - appliedZxid: the last zxid that this replica has applied.
    ///   - isClustered: whether other replicas exist, which may have applied more.
    ///   - timeoutBounds: the allowed session timeouts, in milliseconds.
    package mutating func received(
        connect: ConnectRequest, newPassword: SessionPassword, appliedZxid: Int64, isClustered: Bool = false,
        timeoutBounds: ClosedRange<Int>
    ) -> ConnectAction {
        invariant(phase == .awaitingConnect || phase == .ahead, "connect request in phase \(phase)")
        hasReadOnlyFlag = connect.isReadOnlyAllowed != nil
        if connect.lastZxidSeen > appliedZxid {
            phase = isClustered ? .ahead : .closed
            return isClustered ? .hold : .closeBehind
        }
        let wanted = Int(connect.timeoutMilliseconds)
        let granted = UInt32(min(max(wanted, timeoutBounds.lowerBound), timeoutBounds.upperBound))
        if connect.session == .none {
            phase = .connecting
            password = newPassword
            return .open(timeoutMilliseconds: granted)
        }
        guard let known = connect.password else { return .refuse(refused()) }
        phase = .connecting
        password = known
        return .attach(session: connect.session, password: known, timeoutMilliseconds: granted)
    }

    /// Called when the command that opens or attaches the session is applied. The connection then accepts requests.
    package mutating func connected(
        session: SessionID, timeoutMilliseconds: UInt32, isReadOnly: Bool = false
    ) -> ConnectResponse {
        invariant(phase == .connecting, "session established in phase \(phase)")
        phase = .served
        self.session = session
        self.isReadOnly = isReadOnly
        self.timeoutMilliseconds = timeoutMilliseconds
        return ConnectResponse(
            timeoutMilliseconds: Int32(clamping: timeoutMilliseconds), session: session, password: password,
            isReadOnly: hasReadOnlyFlag ? isReadOnly : nil)
    }

    /// Handles the connect request of an admin connection, which needs no command.
    package mutating func connectedAsAdmin(session: SessionID, timeoutMilliseconds: UInt32) -> ConnectResponse {
        invariant(phase == .awaitingConnect, "connect request in phase \(phase)")
        (phase, isAdmin) = (.connecting, true)
        var response = connected(session: session, timeoutMilliseconds: timeoutMilliseconds)
        response.protocolVersion = ConnectRequest.adminProtocolVersion
        return response
    }

    /// Called when the session does not exist or the password is wrong.
    package mutating func refused(isReadOnly: Bool = false) -> ConnectResponse {
        phase = .closing
        return .refused(isReadOnly: hasReadOnlyFlag ? isReadOnly : nil)
    }

    // MARK: Requests

    /// Whether a read can be executed immediately without calling `received`, because that call would return `execute`
    /// and change no state.
    package var executesReadsAtOnce: Bool { phase == .served && !readsAreLinearizable && !isAdmin && queue.isEmpty }

    /// Handles any request except an auth packet.
    package mutating func received(_ header: RequestHeader, at now: Int64) -> RequestAction {
        guard phase == .served else { return .ignore }
        if isAdmin, header.operation != .administer, header.operation != .ping {
            return header.operation == .closeSession
                ? refuse(header, with: .ok, at: now) : fail(header, with: .noAuth, at: now)
        }
        let traits = header.operation.traits
        switch traits.kind {
        case .write:
            if isReadOnly { return fail(header, with: .notReadOnly, at: now) }
            return submit(header, at: now)
        case .local:
            if readsAreLinearizable, traits.readsZnodes { return setBarrier(header, at: now) }
            if queue.isEmpty { return .execute }
            append(header, .turn, at: now)
            return .keep
        case .barrier:
            return setBarrier(header, at: now)
        case .closeSession:
            phase = .closing
            if isReadOnly { return fail(header, with: .ok, at: now) }
            return submit(header, at: now)
        case .unknown, .auth:
            return refuse(header, with: .unimplemented, at: now)
        }
    }

    /// Handles an auth packet whose credentials the caller has already checked.
    package mutating func receivedAuth(_ header: RequestHeader, isProven: Bool, at now: Int64) -> RequestAction {
        guard phase == .served else { return .ignore }
        if !isProven { phase = .closing }
        return fail(header, with: isProven ? .ok : .authFailed, at: now)
    }

    /// Handles a SASL authentication step whose reply is already known. The step executes in request order.
    package mutating func receivedSASLStep(_ header: RequestHeader, at now: Int64) -> RequestAction {
        guard phase == .served else { return .ignore }
        if queue.isEmpty { return .execute }
        append(header, .turn, at: now)
        return .keep
    }

    /// Rejects a request that this client may not make. The connection closes after the reply.
    package mutating func refuse(_ header: RequestHeader, with error: ErrorCode, at now: Int64) -> RequestAction {
        guard phase == .served else { return .ignore }
        phase = .closing
        return fail(header, with: error, at: now)
    }

    /// Called when the engine rejects the command that was just submitted. The next command reuses its sequence number.
    package mutating func submitRefused(with error: ErrorCode) -> RequestAction {
        guard let last = queue.popLast(), case .command(nextSequence - 1) = last.awaits else {
            invariantBroken("the rejected command is not the most recent one", #fileID, #line)
        }
        nextSequence -= 1
        return fail(RequestHeader(xid: last.xid, operation: last.operation), with: error, at: last.receivedAt)
    }

    // MARK: Answers

    /// Called when the command with this sequence number is applied. Returns its request, which the caller answers now.
    ///
    /// - Returns: nil if the command is not at the head of the queue. Ordering is then lost, and the connection must
    ///   close.
    package mutating func applied(sequence: UInt64) -> Outstanding? {
        guard let head = queue.first, head.awaits == .command(sequence: sequence) else { return nil }
        return queue.removeFirst()
    }

    /// Called when the engine reports that the barrier with this token is reached, which means that this replica has
    /// caught up for a waiting `sync` or linearizable read. Returns that request, which the caller answers now.
    ///
    /// - Returns: nil if the request is not at the head of the queue.
    package mutating func reached(token: UInt64) -> Outstanding? {
        guard let head = queue.first, head.awaits == .barrier(token: token) else { return nil }
        return queue.removeFirst()
    }

    /// Whether `nextReady` would return a request.
    package var isReady: Bool {
        guard phase != .closed, let head = queue.first else { return false }
        return head.awaits.isTurn
    }

    /// Removes and returns the head of the queue if it waited only for earlier requests. Call this after each reply
    /// until it returns nil.
    package mutating func nextReady() -> Outstanding? {
        isReady ? queue.removeFirst() : nil
    }

    /// Stops accepting requests. The connection ends after the outstanding requests are answered.
    package mutating func close() {
        if phase != .closed { phase = .closing }
    }

    /// Called when the channel is closed or must close immediately. Outstanding requests get no reply.
    package mutating func closed() {
        phase = .closed
        queue.removeAll()
    }

    // MARK: Internals

    private mutating func submit(_ header: RequestHeader, at now: Int64) -> RequestAction {
        let sequence = nextSequence
        nextSequence += 1
        let followsWaiting =
            switch queue.last?.awaits {
            case nil, .command: false
            case .barrier, .turn, .turnToFail: true
            }
        append(header, .command(sequence: sequence), at: now)
        return .submit(sequence: sequence, followsWaiting: followsWaiting)
    }

    /// Queues a request that must wait until this replica has caught up. A sync waits for every command submitted at
    /// this replica. A linearizable read waits for the slots known to be chosen and for its own connection's commands.
    private mutating func setBarrier(_ header: RequestHeader, at now: Int64) -> RequestAction {
        if isReadOnly { return fail(header, with: .notReadOnly, at: now) }
        var followsReads = queue.isEmpty
        if onlyReadsWait, case .barrier? = queue.last?.awaits { followsReads = true }
        onlyReadsWait = followsReads && header.operation != .sync
        let token = nextToken
        nextToken += 1
        append(header, .barrier(token: token), at: now)
        return .barrier(token: token, followsCommands: !onlyReadsWait)
    }

    package mutating func fail(_ header: RequestHeader, with error: ErrorCode, at now: Int64) -> RequestAction {
        if queue.isEmpty { return .fail(error) }
        append(header, .turnToFail(error), at: now)
        return .wait
    }

    private mutating func append(_ header: RequestHeader, _ awaits: Outstanding.Awaits, at now: Int64) {
        queue.append(Outstanding(xid: header.xid, operation: header.operation, receivedAt: now, awaits: awaits))
    }
}

/// A request that is accepted but not answered yet.
package struct Outstanding: Equatable {
    /// The event that the request waits for.
    package enum Awaits: Equatable {
        /// The result of the command with this sequence.
        case command(sequence: UInt64)
        /// Waits until this replica has caught up for a `sync` or a linearizable read, which the engine reports with
        /// this token.
        case barrier(token: UInt64)
        /// Waits only for earlier requests. The caller has kept the request body.
        case turn
        /// Waits only for earlier requests. The reply's error code is already known.
        case turnToFail(ErrorCode)

        /// Whether the request waits only for earlier requests.
        package var isTurn: Bool {
            switch self {
            case .command, .barrier: false
            case .turn, .turnToFail: true
            }
        }
    }

    package var xid: Int32
    package var operation: OpCode
    /// The arrival time of the request, in nanoseconds of the monotonic clock.
    package var receivedAt: Int64
    package var awaits: Awaits
}
