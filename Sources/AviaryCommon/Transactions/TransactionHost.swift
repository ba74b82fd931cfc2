package import CoreTypes
package import ZooKeeperWire

/// What transactions need from an embedded store or a client.
package protocol TransactionHost: ScheduledWriter, Sendable {
    var dataByteCountMax: Int { get }

    func sync() async throws(AviaryError)
    func statUnvalidated(_ path: String) async throws(AviaryError) -> NodeStat?
    func makeAttempt() throws(AviaryError) -> any AttemptBackend
    /// Submits a commit outside any attempt. Returns its reply, or nil if the tree may not support transactions.
    func submitCommit(_ body: ByteBuilder) async throws(AviaryError) -> ResultBody?
    /// Submits a write without waiting for it. Neither the chroot nor priority applies.
    func post(_ operation: OpCode, _ body: [UInt8])
    /// By how much the tree can grow before the disk refuses writes; nil if that is unknown.
    func growthByteCountMax() async -> Int?
}

extension TransactionHost {
    package func growthByteCountMax() async -> Int? { nil }
}

/// The view and the commit of one attempt. Only an attempt that has the turn may use its host's pipeline.
package protocol AttemptBackend: AnyObject {
    /// Whether the view has every acknowledged write, so that reads alone need no validation.
    var isViewCurrent: Bool { get }

    /// Opens a view that has all writes that the host had completed before `makeAttempt`.
    ///
    /// - Parameter awaitsCommits: whether the view must also have the commits in flight.
    func begin(isInTurn: Bool, awaitsCommits: Bool) async throws(AviaryError) -> WriteTransaction
    func closeView()
    /// Submits a multi, and returns its reply. Unless `turn` is nil, this ends it as soon as the multi is queued.
    func commit(
        _ transaction: WriteTransaction, as body: ByteBuilder, isReadOnly: Bool, turn: TransactionTurn?
    ) async throws(AviaryError) -> (reply: ResultBody, zxid: Int64)
}

/// A transaction's turn, while its backend queues the commit.
package struct TransactionTurn: Sendable {
    let run: TransactionRun

    package var hasSuccessor: Bool { run.hasSuccessor }

    /// Call it from the transaction's own task.
    package func end() { run.move(to: .committing) }
}
