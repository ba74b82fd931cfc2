import AviaryCommon
import CoreTypes
import ZooKeeperWire

/// Passes everything to another host, but lets the checker tag each commit, and a mutant alter it.
// Only the world's thread uses it.
struct TaggingHost: TransactionHost, @unchecked Sendable {
    typealias Tagger = (WriteTransaction, ByteBuilder, _ isReadOnly: Bool) -> Void

    let base: any TransactionHost
    let tag: Tagger

    var transactions: TransactionScheduler { base.transactions }
    var dataByteCountMax: Int { base.dataByteCountMax }

    func sync() async throws(AviaryError) { try await base.sync() }
    func statUnvalidated(_ path: String) async throws(AviaryError) -> NodeStat? { try await base.statUnvalidated(path) }
    func submitCommit(_ body: ByteBuilder) async throws(AviaryError) -> ResultBody? {
        try await base.submitCommit(body)
    }
    func post(_ operation: OpCode, _ body: [UInt8]) { base.post(operation, body) }
    func makeAttempt() throws(AviaryError) -> any AttemptBackend { Attempt(try base.makeAttempt(), tag: tag) }

    private final class Attempt: AttemptBackend {
        private let base: any AttemptBackend
        private let tag: Tagger

        init(_ base: any AttemptBackend, tag: @escaping Tagger) {
            self.base = base
            self.tag = tag
        }

        var isViewCurrent: Bool { base.isViewCurrent }

        func begin(isInTurn: Bool, awaitsCommits: Bool) async throws(AviaryError) -> WriteTransaction {
            try await base.begin(isInTurn: isInTurn, awaitsCommits: awaitsCommits)
        }

        func closeView() { base.closeView() }

        func commit(_ transaction: WriteTransaction, as body: ByteBuilder, isReadOnly: Bool, turn: TransactionTurn?)
            async throws(AviaryError) -> (reply: ResultBody, zxid: Int64)
        {
            tag(transaction, body, isReadOnly)
            return try await base.commit(transaction, as: body, isReadOnly: isReadOnly, turn: turn)
        }
    }
}
