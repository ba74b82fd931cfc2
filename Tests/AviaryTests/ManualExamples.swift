import Aviary
import TestSupport
import Testing

/// The examples of the API reference's landing page. The lint checks that the two are identical.
@Suite("manual")
struct ManualExamples {
    @Test("the API reference examples work as described")
    func run() async throws {
        try await withScratchDirectory { scratch in
            let directory = "\(scratch)/data"
            // open: begin
            var options = StoreOptions()
            options.snapshotCountKept = 7
            let store = try await MetadataStore.open(directory, options: options)
            // open: end

            // write: begin
            try await store.create("/jobs")
            let (path, _) = try await store.create("/jobs/job-", Array("resize".utf8), mode: .persistentSequential)
            let stat = try await store.set(path, Array("resizing".utf8))
            // Fails if another writer has changed the znode since.
            try await store.set(path, Array("resized".utf8), version: stat.version)
            // write: end

            // read: begin
            let job = try store.get(path)
            let hasWorkers = try store.exists("/workers") != nil
            let firstJobs = try store.children(of: "/jobs", limit: 10).names
            // read: end
            #expect(job.data == Array("resized".utf8) && job.stat.version == 2)
            #expect(!hasWorkers)
            #expect(firstJobs == ["job-0000000000"])

            // transaction: begin
            do {
                try await store.transaction { transaction in
                    transaction.delete(path, version: job.stat.version)
                    transaction.create("/done/resized")
                }
            } catch let error as AviaryError {
                print("nothing was done: \(error)")
            }
            // transaction: end
            #expect(try store.exists(path) != nil)

            // session: begin
            let workers = try await store.watch("/workers", .subtree)
            try await store.create("/workers")
            let session = try await store.openSession(timeoutMilliseconds: 5_000)
            try await session.create("/workers/a")
            try await session.close()
            for try await change in workers {
                print("\(change.kind) \(change.path)")
                if change.kind == .deleted { break }
            }
            // session: end
            #expect(try store.exists("/workers/a") == nil)

            try await conveniences(store)

            let file = "\(scratch)/backup"
            // backup: begin
            let backup = try await store.snapshot(to: file)
            try await store.close()
            try await MetadataStore.restore(backup.path, to: "\(directory)-restored")
            // backup: end
            let restored = try await MetadataStore.open("\(directory)-restored")
            #expect(try restored.get(path).data == job.data)
            try await restored.close()
        }
    }

    private func conveniences(_ store: MetadataStore) async throws {
        // values: begin
        struct Limits: Codable { var connections = 100 }
        try await store.put("/settings/limits", json: Limits())
        try await store.put("/settings/motto", "slow is smooth")
        try await store.update("/settings/limits", json: Limits.self) { limits in limits.connections *= 2 }
        let motto = try store.get("/settings/motto").text
        for try await setting in store.allChildren(of: "/settings") { print(setting.name) }
        try await store.deleteTree("/settings")
        // values: end
        #expect(motto == "slow is smooth")

        // time: begin
        do {
            try await MetadataStore.withTimeout(.seconds(2)) {
                try await store.put("/late", "or never")
            }
        } catch AviaryError.Code.timedOut {
            print("the write was not applied")
        } catch AviaryError.Code.outcomeUnknown {
            print("the write may or may not be applied; check before you retry")
        }
        // time: end

        // recipes: begin
        let lock = ZnodeLock(store, "/locks/report")
        try await lock.withLock { holding in
            try await holding.write { try await $0.put("/report", "ready") }
        }

        let election = LeaderElection(store, "/leader", name: "host-7")
        try await election.lead { term in
            try await term.set("/report", "written in term \(term.fencingToken)")
        }

        let queue = ZnodeQueue(store, "/queue")
        try await queue.add(Array("resize".utf8))
        try await queue.withNext { job in print(String(decoding: job.data, as: UTF8.self)) }

        let visits = try await ZnodeCounter(store, "/visits").add(1)
        // recipes: end
        #expect(visits == 1)
    }
}
