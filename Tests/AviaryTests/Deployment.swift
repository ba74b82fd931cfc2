import Aviary
import AviaryClient
import Testing

/// The ways in which a program can reach a store.
enum Deployment: CaseIterable {
    case standalone, replicated, remote

    /// Runs `body` with the store under test and a second writer, which is the same object in a standalone store.
    func run(_ body: (_ store: any TransactionalStore, _ other: any TransactionalStore) async throws -> Void)
        async throws
    {
        switch self {
        case .standalone: try await Self.withStore { try await body($0, $0) }
        case .replicated: try await StoreCluster.run { _, stores in try await body(stores[0], stores[1]) }
        case .remote:
            try await Self.withStore(changing: { $0.clientPort = 0 }) { store in
                try await store.create("/chroot")
                let address = "127.0.0.1:\(try #require(store.clientPort))/chroot"
                try await body(ZooKeeperClient.connect(address), ZooKeeperClient.connect(address))
            }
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
    _ code: AviaryError.Code, sourceLocation: SourceLocation = #_sourceLocation, _ body: () async throws -> some Any
) async {
    let error = await #expect(throws: AviaryError.self, sourceLocation: sourceLocation) { _ = try await body() }
    #expect(error?.code == code, "\(String(describing: error))", sourceLocation: sourceLocation)
}
