import Aviary
import TestSupport
import Testing

@Suite("The change feed of an embedded store")
struct ChangeFeedTests {
    private func open(_ directory: String, seconds: Int = 3_600) async throws -> MetadataStore {
        var options = StoreOptions()
        options.feedRetentionSeconds = seconds
        return try await MetadataStore.open(directory, options: options)
    }

    private func error(_ feed: ChangeFeed) async -> AviaryError.Code? {
        await #expect(throws: AviaryError.self) { _ = try await feed.first { _ in true } }?.code
    }

    @Test("the manual's example resumes after a restart, and follows new writes")
    func resumes() async throws {
        try await withScratchDirectory { directory in
            let former = try await open(directory)
            try await former.create("/services")
            var position = try await former.read { $0.position }
            for path in ["/services/a", "/services/b", "/services-other"] { try await former.create(path, [1]) }
            try await former.delete("/services/a")
            try await former.close()
            let store = try await open(directory)
            async let last = store.create("/services/last", [2])
            var index: [String: [UInt8]] = [:]
            // follow: begin
            for try await transaction in store.changes(under: "/services", after: position) {
                for change in transaction.changes where change.kind != .accessChanged {
                    index[change.path] = change.data
                }
                position = transaction.position
                if index["/services/last"] != nil { break }
            }
            // follow: end
            let created = try await last
            #expect(index == ["/services/b": [1], "/services/last": [2]])
            #expect(try position == store.openView().position)
            let quiet = store.changes(under: "/quiet", after: 0)
            let progress = try await quiet.reportingProgress(every: .zero).first { $0.zxid >= created.stat.createdZxid }
            #expect(progress?.changes == [])
            let waiting = Task { try await quiet.first { _ in true } }
            waiting.cancel()
            #expect(try await waiting.value == nil)
            try await store.close()
            #expect(await error(quiet) == .closed)
        }
    }

    @Test("a position survives encoding, and another history refuses it", arguments: [Deployment.standalone, .remote])
    func otherHistory(deployment: Deployment) async throws {
        try await deployment.run(feedRetentionSeconds: 60) { store, _ in
            try await store.put("/position", json: store.read { $0.position })
            let position = try await store.get("/position", json: ChangePosition.self)
            #expect(
                try await store.changes(under: "/", after: position).first { _ in true }?.changes.first?.path
                    == "/position")
            try await deployment.run(feedRetentionSeconds: 60) { refilled, _ in
                for number in 0..<9 { try await refilled.create("/\(number)") }
                #expect(await error(refilled.changes(under: "/", after: position)) == .positionTooOld)
            }
        }
    }

    @Test("a run without the feed leaves a gap, and each refusal has its code")
    func refusals() async throws {
        try await withScratchDirectory { directory in
            try await open(directory).close()
            let disabled = try await open(directory, seconds: 0)
            try await disabled.create("/missed")
            #expect(await error(disabled.changes(under: "/", after: 0)) == .feedDisabled)
            try await disabled.close()
            let store = try await open(directory)
            #expect(await error(store.changes(under: "/", after: 0)) == .positionTooOld)
            #expect(await error(store.changes(under: "/", after: .max)) == .badArguments)
            #expect(await error(store.changes(under: "relative", after: 0)) == .badArguments)
            try await store.close()
        }
    }
}
