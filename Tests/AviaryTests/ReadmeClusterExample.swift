import Aviary
import Synchronization
import TestSupport
import Testing

/// The cluster example in docs/getting-started/embedding.md. The lint checks that the two are identical.
@Suite("README, cluster", .timeLimit(.minutes(5)))
struct ReadmeClusterExample {
    private func example(
        in directory: String, as number: Int, of members: [ClusterConfiguration.Member],
        secret: ClusterConfiguration.Secret, print: @escaping @Sendable (String) -> Void
    ) async throws -> MetadataStore {
        // README: begin
        let cluster = ClusterConfiguration(replica: number, members: members, secret: secret)
        let store = try await MetadataStore.open(directory, cluster: cluster)

        // Every replica sees this ephemeral znode while the closure runs. It returns after a partition or a suspension.
        try await store.withRegistration("/program-\(number)") {
            // Any replica accepts writes. Reads are local; after a sync they see every acknowledged write.
            try await store.sync()
            print("programs: \(try store.children(of: "/").names)")
        }
        // README: end
        return store
    }

    /// Keeps every store open until all examples have finished, as running programs would.
    private func runAll(_ members: [ClusterConfiguration.Member], _ directory: String) async throws -> [String] {
        try await withThrowingTaskGroup(of: (MetadataStore, [String]).self) { group in
            for member in members {
                group.addTask {
                    let lines = Mutex<[String]>([])
                    let store = try await example(
                        in: "\(directory)-\(member.number)", as: member.number, of: members,
                        secret: .init([UInt8](repeating: 9, count: 32))
                    ) { line in lines.withLock { $0.append("\(member.number) \(line)") } }
                    return (store, lines.withLock { $0 })
                }
            }
            let done: [(MetadataStore, [String])] = try await group.reduce(into: []) { $0.append($1) }
            await StoreCluster.closeAll(done.map(\.0))
            return done.flatMap(\.1)
        }
    }

    @Test("the embedded cluster example prints the expected output")
    func runs() async throws {
        try await withScratchDirectory { directory in
            let lines = try await FreePorts.run(3) { ports in
                let members = ports.enumerated().map { index, port in
                    ClusterConfiguration.Member(number: index + 1, host: "127.0.0.1", peerPort: port)
                }
                return try await runAll(members, "\(directory)/\(ports[0])")
            }
            #expect(lines.count == 3)
            for line in lines {
                let number = line.prefix(1)
                #expect(line.hasPrefix("\(number) programs: [") && line.contains("\"program-\(number)\""), "\(line)")
            }
        }
    }
}
