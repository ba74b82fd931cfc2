import Aviary

/// Every running program adds and processes jobs. The test checks that each added job is started, and is finished once.
struct JobQueue: Sendable {
    private let store: any CoordinationStore
    private let queue: ZnodeQueue
    private let journal: Journal
    private let name: String

    init(_ store: some CoordinationStore, _ journal: Journal, _ name: String) {
        self.store = store
        queue = ZnodeQueue(store, "/jobs", sessionTimeoutMilliseconds: 1_000)
        self.journal = journal
        self.name = name
    }

    func run() async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await add() }
            for _ in 0..<3 { group.addTask { try await work() } }
            try await group.waitForAll()
        }
    }

    private func add() async throws {
        var number = 0
        while !Task.isCancelled {
            number += 1
            while try await queue.count() > 20, !Task.isCancelled { try await store.sync() }
            do throws(any Error) {
                try await queue.add(Array("\(name)-\(number)".utf8))
                journal.write("added \(name)-\(number)")
            } catch AviaryError.Code.outcomeUnknown {} catch AviaryError.Code.sessionExpired {}
        }
    }

    private func work() async throws {
        while !Task.isCancelled {
            do throws(any Error) {
                let job = try await queue.withNext { job in
                    let text = String(decoding: job.data, as: UTF8.self)
                    journal.write("begun \(text) \(job.fencingToken)")
                    return text
                }
                journal.write("finished \(job)")
            } catch AviaryError.Code.outcomeUnknown {
            } catch AviaryError.Code.sessionExpired {
            } catch AviaryError.Code.cancelled { return }
        }
    }
}
