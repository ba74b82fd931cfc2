internal import CoreTypes

/// Why a leader should step down.
enum TransferReason: Hashable {
    case storeFailed
    case slowDisk
    /// This replica is a new leader that still has to fetch values, and its log has no room for them.
    case cannotCatchUp
    /// A new leader lacks values that other replicas know to be chosen.
    case catchingUp
    case logFull
    /// This leader refuses writes, and this voter has space.
    case diskFull(ReplicaID)
    case checkpointBehind
    /// A chosen value is corrupt in this leader's log. Other replicas may hold the value without knowing that it is
    /// chosen, so they cannot serve a fetch. One of them recovers the value when it becomes the leader.
    case corruptValue
    /// This leader's links carry enough heartbeats to prevent an election, but too little to serve the voters.
    case badLinks
    /// This leader's links are saturated, and those of this voter are much faster.
    case slowLinks(ReplicaID)
    case losesVote
    /// The leader has lost its vote. If it was removed while still recovering earlier slots, it can never finish,
    /// because the members withhold later values from removed servers. Its heartbeats would meanwhile prevent an
    /// election.
    case hasNoVote
    case preferred(ServerID)

    /// `patience` is how long the reason must last before the leader steps down, and `retry` is the first delay between
    /// two attempts, both in milliseconds. `text` is for the server log.
    var terms: (patience: UInt64, retry: UInt64, text: String) {
        switch self {
        case .storeFailed: (0, 500, "the store has failed")
        case .slowDisk: (0, 5_000, "the disk is slower than those of a quorum")
        case .cannotCatchUp, .logFull: (500, 500, "the transaction log has no free space")
        case .diskFull: (0, 5_000, "this server cannot write to its disk")
        case .catchingUp: (500, 500, "this server lacks committed writes")
        // Each write that the throttle admits restarts the wait, so only a stalled checkpoint causes a transfer.
        case .checkpointBehind: (5_000, 5_000, "writes are waiting for a checkpoint")
        case .corruptValue: (500, 500, "a committed write is corrupt in the transaction log")
        case .badLinks: (500, 10_000, "the network links of this server are failing")
        case .slowLinks: (0, 1_000, "the network links of this server are slower than those of another voter")
        case .losesVote: (0, 1_000, "this server is losing its vote")
        case .hasNoVote: (500, 1_000, "this server no longer has a vote")
        // Retry rarely, because writes pause during each leadership transfer.
        case .preferred(let id): (0, 10_000, "server \(id) is preferred")
        }
    }

    /// How far the delay between attempts may grow. The more the reason hinders writes, the less an attempt can cost.
    var backoffFactorMax: UInt64 {
        switch self {
        case .storeFailed, .cannotCatchUp, .catchingUp, .logFull, .corruptValue, .hasNoVote: 1
        case .slowDisk, .checkpointBehind: 2
        case .diskFull, .badLinks, .slowLinks, .losesVote, .preferred: 32
        }
    }
}
