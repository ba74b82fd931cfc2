import Aviary

/// Runs work on one elected leader. The test checks that terms do not overlap, and that another program takes over when
/// the leader dies.
struct Scheduler: Sendable {
    private let store: any CoordinationStore
    private let election: LeaderElection
    private let journal: Journal
    private let name: String

    init(_ store: some CoordinationStore, _ journal: Journal, _ name: String) {
        self.store = store
        election = LeaderElection(store, "/leader", name: name, sessionTimeoutMilliseconds: 1_000)
        self.journal = journal
        self.name = name
    }

    func run() async throws {
        while !Task.isCancelled {
            do throws(any Error) {
                try await election.run { term in
                    while !Task.isCancelled {
                        journal.write("term \(term) \(name)")
                        // The work of a term.
                        try await store.put("/scheduled", "\(term)")
                    }
                }
            } catch AviaryError.Code.outcomeUnknown {} catch AviaryError.Code.sessionExpired {} catch AviaryError.Code
                .cancelled
            { return }
        }
    }
}
