import Aviary
import AviaryClient
import Dispatch
import Synchronization
import Testing

/// The ways in which a program can reach a store.
enum Deployment: CaseIterable {
    case standalone, replicated, remote
    /// A client of an embedded store, which is the second writer.
    case mixed

    typealias Store = any TransactionalStore & ChangeFeedSource

    /// Runs `body` with the store under test and a second writer, which is the same object in a standalone store.
    func run(
        feedRetentionSeconds: Int = 0, options: StoreOptions = StoreOptions(),
        _ body: (_ store: Store, _ other: Store) async throws -> Void
    ) async throws {
        var options = options
        options.feedRetentionSeconds = feedRetentionSeconds
        if self == .replicated {
            return try await StoreCluster.run(options: options) { _, stores in try await body(stores[0], stores[1]) }
        }
        if self != .standalone { options.clientPort = 0 }
        try await Self.withStore(changing: { $0 = options }) { store in
            guard let port = store.clientPort else { return try await body(store, store) }
            if self == .mixed { return try await body(ZooKeeperClient.connect("127.0.0.1:\(port)"), store) }
            try await store.create("/chroot")
            let address = "127.0.0.1:\(port)/chroot"
            try await body(ZooKeeperClient.connect(address), ZooKeeperClient.connect(address))
        }
    }

    static func withStore(
        changing change: (inout StoreOptions) -> Void = { _ in }, _ body: (MetadataStore) async throws -> Void
    ) async throws {
        var options = StoreOptions()
        change(&options)
        let store = try await MetadataStore.inMemory(options: options)
        try await body(store)
        try await store.close()
    }
}

func expectError(
    _ code: AviaryError.Code, saying text: String = "", sourceLocation: SourceLocation = #_sourceLocation,
    _ body: () async throws -> some Any
) async {
    let error = await #expect(throws: AviaryError.self, sourceLocation: sourceLocation) { _ = try await body() }
    #expect(
        error?.code == code && (text.isEmpty || error?.message.contains(text) == true), "\(String(describing: error))",
        sourceLocation: sourceLocation)
}

final class Count: Sendable {
    private let number = Atomic(0)
    var value: Int { number.load(ordering: .relaxed) }
    func add() { number.add(1, ordering: .relaxed) }
}

/// Runs `body` as an unrelated writer, outside any enclosing transaction.
func elsewhere(_ body: @escaping @Sendable () async throws -> Void) async throws {
    try await Task.detached(operation: body).value
}

func inParallel(_ count: Int, _ body: @escaping @Sendable (Int) async throws -> Void) async throws {
    try await withThrowingDiscardingTaskGroup { group in
        for number in 0..<count { group.addTask { try await body(number) } }
    }
}

extension TransactionOptions {
    /// Keeps the turn even on a slow machine.
    static let patient = TransactionOptions(lockMilliseconds: .max)
}

/// Runs one task at a time, like a program whose other cores are busy.
final class OneThread: TaskExecutor {
    private let queue = DispatchQueue(label: "one-thread")

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        queue.async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}
