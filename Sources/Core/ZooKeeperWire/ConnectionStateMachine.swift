package import CoreTypes
internal import DequeModule

/// What one connection may do next, and in which order it is answered.
///
/// A pure value: no channel, no clock, no engine. Phases: a connection awaits its first frame; then it is *connecting*,
/// until its session was judged at apply, or first *ahead* of this replica; then it is *served*; once it must end it is
/// *closing*, takes no more requests and ends when the last one taken is answered.
///
/// Invariants:
/// - requests are answered in the order in which they were taken: only the head of the queue is answered;
/// - a local request is executed when nothing taken before it is unanswered, so it sees its connection's own writes;
/// - a command that follows a waiting request is applied after that was executed, so it is not seen too early: no slot
///   has commands from both sides of a waiting request, and what waits is executed between slots;
/// - the sequences of commands are 1, 2, 3, ... without a gap, in the order in which the commands were taken.
@usableFromInline
package struct ConnectionStateMachine {
    @usableFromInline
    package enum Phase: Equatable {
        case awaitingConnect
        /// The client has seen more than this replica has applied: its first frame is judged again when that has grown.
        case ahead
        /// The session is being opened or attached; requests that were sent already must wait unread.
        case connecting
        case served
        /// Ends when what is outstanding is answered.
        case closing
        /// Ended; nothing is sent any more.
        case closed

        /// Written out: from another module the synthesised one is a call through a table.
        @inlinable
        package static func == (left: Phase, right: Phase) -> Bool {
            unsafe unsafeBitCast(left, to: UInt8.self) == unsafeBitCast(right, to: UInt8.self)
        }

        @inlinable
        package static func != (left: Phase, right: Phase) -> Bool { !(left == right) }
    }

    /// What to do with the first frame.
    package enum ConnectAction: Equatable {
        case open(timeoutMilliseconds: UInt32)
        case attach(session: SessionID, password: SessionPassword, timeoutMilliseconds: UInt32)
        /// Answer with this and close.
        case refuse(ConnectResponse)
        /// Judge the frame again when this replica has applied more: the client has seen that. Not for long: it had better
        /// look for another one.
        case hold
        /// Close without an answer: the client has seen more than there is.
        case closeBehind
    }

    /// What to do with a request.
    package enum RequestAction: Equatable {
        /// Submit it as the command with this sequence. If it follows a request that must be executed before it is
        /// applied, it must not share a slot with the command that this request waits for.
        case submit(sequence: UInt64, followsWaiting: Bool)
        /// Keep its body for the answer, and set a barrier with this token. If it follows commands, it is reached behind them.
        case barrier(token: UInt64, followsCommands: Bool)
        /// Execute it now.
        case execute
        /// Keep its body: `nextReady` will name it when its turn has come.
        case keep
        /// Answer it with this error now.
        case fail(ErrorCode)
        /// Nothing: its answer is known and waits for its turn.
        case wait
        /// Nothing: the connection is ending.
        case ignore
    }

    package private(set) var phase = Phase.awaitingConnect
    package private(set) var session = SessionID.none
    package private(set) var timeoutMilliseconds: UInt32 = 0
    /// What the session will have, or is claimed to have, until it was judged.
    package private(set) var password = SessionPassword.zero
    /// Whether the client's first frame had the read-only flag, and so the answer must have it.
    private var hasReadOnlyFlag = false
    /// Whether the session is served without a quorum. Requests that need one fail with `notReadOnly`.
    package private(set) var isReadOnly = false
    /// Whether a read of znodes sees everything that was acknowledged anywhere before it came.
    package var readsAreLinearizable = false
    /// Whether everything that waits is such a read.
    private var onlyReadsWait = false
    private var queue = Deque<Outstanding>(minimumCapacity: 8)
    private var nextSequence: UInt64 = 1
    private var nextToken: UInt64 = 1

    package init() {}

    /// Requests taken and not answered.
    package var outstandingCount: Int { queue.count }

    /// True when nothing is left but to close the channel.
    package var isFinished: Bool { phase == .closed || (phase == .closing && queue.isEmpty) }

    // MARK: Connecting

    /// The first frame, or the same once more after `hold`.
    ///
    /// - Parameters:
    ///   - newPassword: 16 secure random bytes, used if the client asks for a new session.
    ///   - appliedZxid: what this replica has applied.
    ///   - isClustered: others may have applied more.
    ///   - timeoutBounds: what sessions may be granted, in milliseconds.
    package mutating func received(
        connect: ConnectRequest, newPassword: SessionPassword, appliedZxid: Int64, isClustered: Bool = false,
        timeoutBounds: ClosedRange<Int>
    ) -> ConnectAction {
        invariant(phase == .awaitingConnect || phase == .ahead, "a first frame in phase \(phase)")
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

    /// The session was opened or attached at apply: from here on requests are taken.
    package mutating func connected(
        session: SessionID, timeoutMilliseconds: UInt32, isReadOnly: Bool = false
    ) -> ConnectResponse {
        invariant(phase == .connecting, "a session in phase \(phase)")
        phase = .served
        self.session = session
        self.isReadOnly = isReadOnly
        self.timeoutMilliseconds = timeoutMilliseconds
        return ConnectResponse(
            timeoutMilliseconds: Int32(clamping: timeoutMilliseconds), session: session, password: password,
            isReadOnly: hasReadOnlyFlag ? isReadOnly : nil)
    }

    /// The session does not exist, or the password is not its own.
    package mutating func refused(isReadOnly: Bool = false) -> ConnectResponse {
        phase = .closing
        return .refused(isReadOnly: hasReadOnlyFlag ? isReadOnly : nil)
    }

    // MARK: Requests

    /// Whether `received` would say `execute` to a read, and change nothing.
    package var executesReadsAtOnce: Bool { phase == .served && !readsAreLinearizable && queue.isEmpty }

    /// A request but auth.
    package mutating func received(_ header: RequestHeader, at now: Int64) -> RequestAction {
        guard phase == .served else { return .ignore }
        switch RequestKind(header.operation) {
        case .write:
            if isReadOnly { return fail(header, with: .notReadOnly, at: now) }
            return submit(header, at: now)
        case .local:
            if readsAreLinearizable, header.operation.readsZnodes { return setBarrier(header, at: now) }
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

    /// An auth packet, which was judged already.
    package mutating func receivedAuth(_ header: RequestHeader, isProven: Bool, at now: Int64) -> RequestAction {
        guard phase == .served else { return .ignore }
        if !isProven { phase = .closing }
        return fail(header, with: isProven ? .ok : .authFailed, at: now)
    }

    /// A step of a login, whose answer is known: it is executed in its turn.
    package mutating func receivedLoginStep(_ header: RequestHeader, at now: Int64) -> RequestAction {
        guard phase == .served else { return .ignore }
        if queue.isEmpty { return .execute }
        append(header, .turn, at: now)
        return .keep
    }

    /// A request that this client may not make; the connection ends behind the answer.
    package mutating func refuse(_ header: RequestHeader, with error: ErrorCode, at now: Int64) -> RequestAction {
        guard phase == .served else { return .ignore }
        phase = .closing
        return fail(header, with: error, at: now)
    }

    /// The engine did not take the command that was just to be submitted: its sequence is given to the next one.
    package mutating func submitRefused(with error: ErrorCode) -> RequestAction {
        guard let last = queue.popLast(), case .command(nextSequence - 1) = last.awaits else {
            invariantBroken("a refused command that was not the last one taken", #fileID, #line)
        }
        nextSequence -= 1
        return fail(RequestHeader(xid: last.xid, operation: last.operation), with: error, at: last.receivedAt)
    }

    // MARK: Answers

    /// The command with this sequence was applied; it is answered now.
    ///
    /// - Returns: nil if it is not the head of the queue: then order is lost and the connection must end.
    package mutating func applied(sequence: UInt64) -> Outstanding? {
        guard let head = queue.first, head.awaits == .command(sequence: sequence) else { return nil }
        return queue.removeFirst()
    }

    /// The barrier with this token is reached; it is answered now.
    ///
    /// - Returns: nil if it is not the head of the queue.
    package mutating func reached(token: UInt64) -> Outstanding? {
        guard let head = queue.first, head.awaits == .barrier(token: token) else { return nil }
        return queue.removeFirst()
    }

    /// Whether `nextReady` has something to give.
    package var isReady: Bool {
        guard phase != .closed, let head = queue.first else { return false }
        return head.awaits.isTurn
    }

    /// The head of the queue if all that it waited for was its turn; call it after each answer until it gives nil.
    package mutating func nextReady() -> Outstanding? {
        isReady ? queue.removeFirst() : nil
    }

    /// Takes no more requests; ends when the outstanding ones are answered.
    package mutating func close() {
        if phase != .closed { phase = .closing }
    }

    /// The channel is gone, or must go at once: nothing is answered any more.
    package mutating func closed() {
        phase = .closed
        queue.removeAll()
    }

    // MARK: Inside

    private mutating func submit(_ header: RequestHeader, at now: Int64) -> RequestAction {
        let sequence = nextSequence
        nextSequence += 1
        var followsWaiting = false
        switch queue.last?.awaits {
        case nil, .command: break
        // They wait for no command, and are executed before this one's slot.
        case .barrier where onlyReadsWait: break
        default: followsWaiting = true
        }
        append(header, .command(sequence: sequence), at: now)
        return .submit(sequence: sequence, followsWaiting: followsWaiting)
    }

    /// A sync waits for everything that was submitted at this replica; a read for what is known to be chosen, and for what its
    /// own connection submitted.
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

    private mutating func fail(_ header: RequestHeader, with error: ErrorCode, at now: Int64) -> RequestAction {
        if queue.isEmpty { return .fail(error) }
        append(header, .turnToFail(error), at: now)
        return .wait
    }

    private mutating func append(_ header: RequestHeader, _ awaits: Outstanding.Awaits, at now: Int64) {
        queue.append(Outstanding(xid: header.xid, operation: header.operation, receivedAt: now, awaits: awaits))
    }
}

/// A request that was taken and is not answered yet.
package struct Outstanding: Equatable {
    /// What it waits for.
    package enum Awaits: Equatable {
        /// The result of the command with this sequence.
        case command(sequence: UInt64)
        /// The barrier with this token.
        case barrier(token: UInt64)
        /// Only the requests before it; its body was kept.
        case turn
        /// Only the requests before it; what it is answered with is known.
        case turnToFail(ErrorCode)

        /// Whether it waits for nothing else.
        package var isTurn: Bool {
            switch self {
            case .command, .barrier: false
            case .turn, .turnToFail: true
            }
        }
    }

    package var xid: Int32
    package var operation: OpCode
    /// When it was received, in nanoseconds of the monotonic clock.
    package var receivedAt: Int64
    package var awaits: Awaits
}

/// How a request is served: through the log, at once from this replica's tree, or not at all.
package enum RequestKind: Equatable {
    /// Becomes a command: logged, applied, answered with its result.
    case write
    /// A write after whose reply the connection ends.
    case closeSession
    /// Answered once everything accepted before it is applied here.
    case barrier
    /// Answered from what this replica holds.
    case local
    /// Proves an identity; takes effect for the requests after it.
    case auth
    /// Not for clients, or not known: answered with an error, then the connection ends.
    case unknown

    package init(_ operation: OpCode) {
        switch operation {
        case .setData, .create, .delete, .create2, .multi, .setACL, .createTTL, .createContainer,
            .createIfNotExists, .removeRecursive, .tryRemove, .reconfig:
            self = .write
        case .getData, .exists, .getChildren, .getChildren2, .ping, .getACL, .multiRead, .setWatches, .setWatches2,
            .addWatch, .checkWatches, .removeWatches, .getEphemerals, .getAllChildrenNumber, .whoAmI, .filteredList,
            .filteredListWithData, .listRecursive, .checkNotExists, .checkStat:
            self = .local
        case .sync: self = .barrier
        case .closeSession: self = .closeSession
        case .auth: self = .auth
        default: self = .unknown
        }
    }
}

extension OpCode {
    /// Whether it is a question about znodes, and no more than that.
    fileprivate var readsZnodes: Bool {
        switch self {
        case .getData, .exists, .getChildren, .getChildren2, .getACL, .multiRead, .getEphemerals, .getAllChildrenNumber,
            .filteredList, .filteredListWithData, .listRecursive, .checkNotExists, .checkStat:
            true
        default: false
        }
    }
}
