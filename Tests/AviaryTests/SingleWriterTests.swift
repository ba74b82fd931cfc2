import Aviary
import Dispatch
import Synchronization
import TestSupport
import Testing

@Suite("A single writer", .serialized)
struct SingleWriterTests {
    /// Runs one task at a time.
    private final class OneThread: TaskExecutor {
        private let queue = DispatchQueue(label: "one-thread")

        func enqueue(_ job: consuming ExecutorJob) {
            let job = UnownedJob(job)
            queue.async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
        }
    }

    private final class Flag: Sendable {
        let isSet = Atomic(false)
    }

    /// Opens a store and warms it up, so that it has measured its disk's sync latency. The first writes are slow.
    private func open(_ directory: String) async throws -> MetadataStore {
        let store = try await MetadataStore.open(directory)
        try await store.create("/a")
        for _ in 0..<500 { try await store.set("/a", [0]) }
        return store
    }

    @Test("yields its thread to other tasks, although it may write the log itself and never suspend")
    func yields() async throws {
        try await withScratchDirectory { directory in
            let store = try await open(directory)
            let thread = OneThread()
            let writer = Task(executorPreference: thread) {
                var mostCount = 0
                for _ in 0..<20 {
                    let flag = Flag()
                    Task(executorPreference: thread) { flag.isSet.store(true, ordering: .relaxed) }
                    var count = 0
                    while count < 200, !flag.isSet.load(ordering: .relaxed) {
                        try await store.set("/a", [1])
                        count += 1
                    }
                    mostCount = max(mostCount, count)
                }
                return mostCount
            }
            #expect(try await writer.value < 200)
            try await store.close()
        }
    }

    @Test("many writers on one thread share syncs instead of each acting as a single writer")
    func manyOnOneThread() async throws {
        try await withScratchDirectory { directory in
            let store = try await open(directory)
            let before = try await store.status().syncCount
            let thread = OneThread()
            try await withThrowingTaskGroup(of: Void.self) { group in
                for _ in 0..<32 {
                    group.addTask(executorPreference: thread) { for _ in 0..<32 { try await store.set("/a", [1]) } }
                }
                try await group.waitForAll()
            }
            #expect(try await store.status().syncCount - before < 32 * 32 * 3 / 4)
            try await store.close()
        }
    }
}
