internal import CoreTypes
internal import ZooKeeperWire

/// A command on its way to the driver.
struct WriteRequest {
    var kind: Int32
    /// Not retained: both threads would count at one place, for each write. Who waits holds it, or `LimitedCall` does,
    /// so it is good until `completion` is resumed.
    unowned(unsafe) var session: LocalSession
    /// Its body, in the inbox's bytes.
    var bytes: Range<Int>
    var completion: WriteCompletion
}

/// How a write ended, as the engine's thread tells the one who waits.
enum WriteOutcome: Sendable {
    /// It was applied, or refused at apply: ZooKeeper's error, and what follows the reply header.
    case applied(error: ErrorCode, body: ResultBody)
    /// It was not taken: the disk is full.
    case diskFull
    /// It was not taken: it has more bytes than a command may.
    case tooLarge
    /// It was not taken: the replica is no member of its cluster.
    case leftOut
    /// The session is over, and the write was not done.
    case sessionOver
    /// It was taken, and may be done or not: what became of it is lost, for the reason given.
    case unknown(String)
    /// The engine stopped; whether the write took effect is not known.
    case stopped(String)

    /// What follows the reply header, or what is thrown to the one who waits.
    ///
    /// - Parameter mode: of a create.
    func body(of path: String, mode: NodeMode? = nil) throws(AviaryError) -> ResultBody {
        var name: String { path.short }
        switch self {
        case .applied(.ok, let body): return body
        case .applied(let error, _): throw AviaryError(error, path: path, mode: mode)
        case .tooLarge:
            throw AviaryError(
                .tooLarge,
                "\(name): more than \(Limits.embeddedWriteByteCountMax) bytes with paths, data and access rules")
        case .diskFull: throw AviaryError(.diskFull, "\(name): the disk of the log is full; free some space")
        case .leftOut:
            throw AviaryError(
                .notReady, "\(name): this replica is no member of the cluster; close it, or add it (cluster.add)")
        case .sessionOver: throw AviaryError(.sessionExpired, "\(name): not done, since the session is over")
        case .unknown(let reason):
            throw AviaryError(
                .outcomeUnknown, "\(name): \(reason); it may be done or not: look before you do it again")
        case .stopped(let reason):
            throw AviaryError(reason == EmbeddedGateway.closedReason ? .closed : .stopped, reason)
        }
    }
}

/// Who waits for the result of a write. Told exactly once.
enum WriteCompletion {
    case writer(UnsafeContinuation<WriteOutcome, Never>)
    /// Who may stop waiting before; use `limited(_:)`.
    case retained(Unmanaged<LimitedCall<WriteOutcome>>)

    /// Not counted on the way: as plain bytes, requests cost nothing to move.
    static func limited(_ call: LimitedCall<WriteOutcome>) -> WriteCompletion { .retained(.passRetained(call)) }

    func resume(returning outcome: WriteOutcome) {
        switch self {
        case .writer(let continuation): continuation.resume(returning: outcome)
        case .retained(let call): call.takeRetainedValue().end(outcome)
        }
    }
}
