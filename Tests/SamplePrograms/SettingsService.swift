import Aviary

/// Programs that share settings, each updating and watching them. The test checks that no acknowledged update is lost,
/// and that observed versions never go backwards.
struct SettingsService: Sendable {
    struct Settings: Codable {
        var counts: [String: Int] = [:]
    }

    private let store: any CoordinationStore
    private let journal: Journal
    private let name: String

    init(_ store: some CoordinationStore, _ journal: Journal, _ name: String) {
        self.store = store
        self.journal = journal
        self.name = name
    }

    func run() async throws {
        if try await store.exists("/settings") == nil {
            do throws(any Error) {
                try await store.create("/settings", "{\"counts\":{}}")
            } catch AviaryError.Code.nodeExists {}
        }
        try await store.sync()
        let settings = try await store.get("/settings", json: Settings.self)
        for (writer, count) in settings.counts { journal.write("found \(writer) \(count)") }
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await listen() }
            for writer in 0..<3 { group.addTask { try await change("\(name).\(writer)") } }
            try await group.waitForAll()
        }
    }

    private func change(_ writer: String) async throws {
        while !Task.isCancelled {
            do throws(any Error) {
                let settings = try await store.update("/settings", json: Settings.self) { settings in
                    settings.counts[writer, default: 0] += 1
                }
                journal.write("set \(writer) \(settings.counts[writer] ?? 0)")
            } catch AviaryError.Code.outcomeUnknown {
            } catch AviaryError.Code.sessionExpired {
            } catch AviaryError.Code.cancelled { return } catch is CancellationError { return }
        }
    }

    private func listen() async throws {
        var last: Int32 = 0
        for try await _ in try await store.watch("/settings", .node) {
            let version = try await store.get("/settings").stat.version
            if version < last { journal.write("back \(name) from \(last) to \(version)") }
            last = version
        }
    }
}
