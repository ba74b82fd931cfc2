internal import CoreTypes
internal import ZooKeeperWire

/// A command that is queued for the driver.
struct WriteRequest {
    var kind: Int32
    /// The session that issued the write. The reference is unretained, so that the writer's thread and the driver do
    /// not contend on the reference count for every write. This is safe because the waiting task or the `LimitedCall`
    /// retains the session until `completion` is resumed.
    unowned(unsafe) var session: LocalSession
    /// The range of the command's body in the inbox's bytes.
    var bytes: Range<Int>
    var completion: WriteCompletion
}

/// The outcome of a write, as the driver reports it to the waiting task.
enum WriteOutcome: Sendable {
    /// The write was applied or was rejected at apply time. Carries the ZooKeeper error code and the reply without its
    /// header.
    case applied(error: ErrorCode, body: ResultBody)
    /// Not submitted, because the log or the store cannot be written, for the given reason.
    case diskFull(String)
    /// Not submitted, because the command exceeds the size limit.
    case tooLarge
    /// Not submitted, because the replica is not a member of its cluster.
    case leftOut
    /// Not applied, because the session has ended.
    case sessionOver
    /// The write was submitted, but its result was lost for the given reason. It may or may not be applied.
    case unknown(String)
    /// The engine stopped. The write may or may not have been applied.
    case stopped(String)

    /// Returns the reply without its header, or throws the error for the caller.
    ///
    /// - Parameter mode: the mode, if the write is a create.
    func body(of path: String, mode: NodeMode? = nil) throws(AviaryError) -> ResultBody {
        var name: String { path.short }
        switch self {
        case .applied(.ok, let body): return body
        case .applied(let error, _): throw AviaryError(error, path: path, mode: mode)
        case .tooLarge:
            throw AviaryError(
                .tooLarge,
                """
                \(name): the request exceeds \(Limits.embeddedWriteByteCountMax) bytes, including paths, data \
                and ACLs
                """)
        case .diskFull(let reason): throw AviaryError(.diskFull, "\(name): \(reason)")
        case .leftOut:
            throw AviaryError(
                .notReady, "\(name): this replica is not a member of the cluster; close it, or add it with cluster.add")
        case .sessionOver: throw AviaryError(.sessionExpired, "\(name): not applied, because the session has ended")
        case .unknown(let reason):
            throw AviaryError(
                .outcomeUnknown, "\(name): \(reason); the write may or may not be applied, so check before you retry")
        case .stopped(let reason):
            throw AviaryError(reason == EmbeddedGateway.closedReason ? .closed : .stopped, reason)
        }
    }
}

/// The waiter for a write's result. It is resumed exactly once.
enum WriteCompletion {
    case writer(UnsafeContinuation<WriteOutcome, Never>)
    /// A waiter that can time out or be cancelled. Create it with `limited(_:)`.
    case retained(Unmanaged<LimitedCall<WriteOutcome>>)
    /// See `TrackedWrite.completion(resuming:)`.
    case tracked(Unmanaged<TrackedWrite>)

    /// Wraps a call that can time out or be cancelled. The call is retained here and released in `resume`, so that a
    /// `WriteRequest` holds no managed reference and can be copied without reference counting.
    static func limited(_ call: LimitedCall<WriteOutcome>) -> WriteCompletion { .retained(.passRetained(call)) }

    func resume(returning outcome: WriteOutcome) {
        switch self {
        case .writer(let continuation): continuation.resume(returning: outcome)
        case .retained(let call): call.takeRetainedValue().end(outcome)
        case .tracked(let write): write.takeRetainedValue().finish(outcome)
        }
    }
}
