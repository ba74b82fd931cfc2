internal import AviaryCommon
internal import CoreTypes
internal import ZnodeTransactions
internal import ZooKeeperWire

/// The commits of one client that its latest view lacks. The transaction lock guards it.
final class RemotePipeline: @unchecked Sendable {
    fileprivate var predictions = TransactionPipeline()
    /// The mark of `SharedViews` for each transaction in `predictions`.
    fileprivate var marks: [Int] = []
}

/// One attempt of a client's transaction.
final class RemoteAttempt: AttemptBackend {
    private let client: ZooKeeperClient
    /// Nil once the attempt has its view.
    private var reservation: Int?
    private var source: FetchedView?

    init(_ client: ZooKeeperClient) { (self.client, reservation) = (client, client.views.reserve()) }

    deinit { endReservation() }

    private func endReservation() { if reservation.take() != nil { client.views.endReservation() } }

    var isViewCurrent: Bool { false }

    func begin(isInTurn: Bool, awaitsCommits: Bool) async throws(AviaryError) -> WriteTransaction {
        defer { endReservation() }
        let view = try await client.views.view(after: (awaitsCommits ? nil : reservation) ?? client.views.mark())
        let (source, pipeline) = (FetchedView(view.cache), client.pipeline)
        self.source = source
        var draft: TransactionDraft
        if isInTurn {
            let settledCount = pipeline.marks.prefix { $0 < view.number }.count
            pipeline.marks.removeFirst(settledCount)
            draft = pipeline.predictions.begin(source, settledCount: settledCount)
        } else {
            draft = TransactionDraft(source)
        }
        draft.checksRanges = view.checksRanges
        return WriteTransaction(
            draft, zxid: source.zxid, remote: source, dataByteCountMax: client.options.requestByteCountMax)
    }

    func closeView() { source?.close() }

    func commit(
        _ transaction: WriteTransaction, as body: ByteBuilder, isReadOnly: Bool, turn: TransactionTurn?
    ) async throws(AviaryError) -> (reply: ResultBody, zxid: Int64) {
        let (client, session, bytes) = (client, client.session, [UInt8](copying: body.bytes))
        let outcome = await session.limited(isRead: isReadOnly) { number, completion in
            let call = ClientCall(
                number: number, operation: .multi, body: bytes, isRead: isReadOnly, completion: completion)
            guard let turn else { return session.post(call, releasingHeld: true) }
            let (isHeld, limit) = (turn.hasSuccessor, client.options.commitHoldMilliseconds)
            let mark = client.views.mark {
                isHeld ? session.hold(call, milliseconds: limit) : session.post(call, releasingHeld: true)
            }
            client.pipeline.marks.append(mark)
            client.pipeline.predictions.append(&transaction.draft)
            turn.end()
        }
        if case .reply(.marshallingError, _, _) = outcome { throw .transactionsNeedUpgrade }
        let zxid = if case .reply(_, _, let zxid) = outcome { zxid } else { Int64(0) }
        return (try outcome.body("transaction"), zxid)
    }
}
