internal import DurableLog
internal import ZnodeTree

/// Whether the engine accepted a command.
package enum SubmitResult: Equatable, Sendable {
    /// The gateway receives the result once the command is applied.
    case accepted
    /// Rejected because the log or the store cannot be written; `ReplicaEngine.writeRefusal` gives the cause.
    /// The session's sequence number did not advance.
    case diskFull
    /// Rejected because the engine has stopped permanently.
    case stopped
}
