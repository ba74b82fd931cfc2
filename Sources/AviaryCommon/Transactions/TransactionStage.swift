/// Where one call of `write` is. An attempt passes through the stages in this order, and can end in any but `running`.
enum TransactionStage: Comparable {
    /// Before an attempt.
    case idle
    /// Waits for its turn.
    case queued
    /// Opens a view.
    case opening
    /// The closure runs. Only here can the turn be revoked.
    case running
    /// Builds the commit.
    case preparing
    /// Has given up its turn, and waits to submit the commit or for its result.
    case committing
    case finished

    func mayPrecede(_ next: TransactionStage) -> Bool {
        switch next {
        case .idle, .finished: self != .running && self != .finished
        case .queued: self == .idle
        case .opening: self <= .queued
        case .running: self == .opening
        case .preparing: self == .running
        case .committing: self == .preparing || self == .committing
        }
    }
}

/// A transaction, as its coordinator knows it.
struct TransactionState {
    let number: Int
    /// The actor on which its closure runs.
    let actor: ObjectIdentifier?
    /// How long its closure may keep others waiting; 0 if it takes no turn.
    let turnMilliseconds: Int
    var stage = TransactionStage.idle
    /// As of the last change of stage.
    var hasTurn = false
    /// Its entry in the wait table while it is queued.
    var waitSerial = 0
}
