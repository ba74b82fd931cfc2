import Aviary
import TestSupport
import Testing

// registry: begin
typealias RegistryStore = TransactionalStore & ChangeFeedSource

/// Registers an instance until its session ends. Returns false if the service has enough instances.
func register(_ address: String, as service: String, limit: Int, in store: some RegistryStore) async throws -> Bool {
    try await store.write { transaction in
        let parent = "/services/\(service)"
        if try await !transaction.exists(parent) { try await transaction.create(parent) }
        guard try await transaction.childNames(of: parent).count < limit else { return false }
        try await transaction.create("\(parent)/instance-", address, mode: .ephemeralSequential)
        return true
    }
}

/// A local copy of the registry at one zxid. A program can save it, and resume from it at any replica.
struct ServiceIndex: Codable {
    private(set) var zxid: Int64?
    /// The address of each instance, by service and instance name.
    private var services: [String: [String: String]] = [:]

    func addresses(of service: String) -> [String] { services[service]?.values.sorted() ?? [] }

    /// Keeps the index current, and passes each version to `publish` until that returns false.
    mutating func follow(_ store: some RegistryStore, publish: (ServiceIndex) -> Bool) async throws {
        while !Task.isCancelled {
            do {
                if zxid == nil { self = try await Self.load(store) }
                guard let start = zxid, publish(self) else { return }
                let feed = store.changes(under: "/services", after: start)
                for try await transaction in feed.reportingProgress(every: .seconds(60)) {
                    for change in transaction.changes where change.kind != .accessChanged {
                        update(change.path, change.data)
                    }
                    zxid = transaction.zxid
                    guard publish(self) else { return }
                }
            } catch AviaryError.Code.positionTooOld, AviaryError.Code.viewExpired {
                zxid = nil
            }
        }
    }

    private static func load(_ store: some RegistryStore) async throws -> ServiceIndex {
        try await store.read(.linearizable) { view in
            var index = ServiceIndex()
            for try await entry in view.walk("/services") { index.update(entry.path, entry.znode.data) }
            index.zxid = view.zxid
            return index
        }
    }

    private mutating func update(_ path: String, _ data: [UInt8]?) {
        let names = path.split(separator: "/").map(String.init)
        guard names.count == 3 else { return }
        services[names[1], default: [:]][names[2]] = data.map { String(decoding: $0, as: UTF8.self) }
    }
}
// registry: end

/// Runs the example in docs/getting-started/service-registry.md. The lint checks that the page has the same code.
@Suite("The service registry example", .serialized, .timeLimit(.minutes(5)))
struct ServiceRegistryExample {
    @Test("the index loads, follows, and resumes at another store", arguments: Deployment.allCases)
    func registry(deployment: Deployment) async throws {
        try await deployment.run(feedRetentionSeconds: 3_600) { store, other in
            var lines: [[String]] = []
            func print(_ line: [String]) { lines.append(line) }
            // use: begin
            try await store.put("/services", "")
            _ = try await register("10.0.0.7:80", as: "web", limit: 3, in: store)
            var index = ServiceIndex()
            try await index.follow(store) { index in
                print(index.addresses(of: "web"))
                return index.addresses(of: "web").isEmpty
            }
            // use: end
            #expect(lines == [["10.0.0.7:80"]])

            try await withThrowingDiscardingTaskGroup { group in
                for number in 0..<8 {
                    let writer = number < 4 ? store : other
                    group.addTask { _ = try await register("host-\(number)", as: "web", limit: 3, in: writer) }
                }
            }
            let session = try await store.openSession(timeoutMilliseconds: 30_000)
            for name in ["a", "b"] {
                _ = try await session.create("/services/web/\(name)", [], mode: .ephemeral, access: [.open])
            }
            try await session.close()
            var counts: [Int] = []
            try await index.follow(other) { index in
                counts.append(index.addresses(of: "web").count)
                return counts.count < 6
            }
            #expect(counts == [1, 2, 3, 4, 5, 3])
        }
    }

    @Test("a load during writes joins the feed with no gap and no duplicate", arguments: Deployment.allCases)
    func loadThenFollow(deployment: Deployment) async throws {
        try await deployment.run(feedRetentionSeconds: 3_600) { store, other in
            try await other.put("/services/db", "")
            try await withThrowingDiscardingTaskGroup { group in
                for number in 0..<100 {
                    try await other.put("/services/db/\(number)", "host")
                    guard number.isMultiple(of: 10) else { continue }
                    group.addTask {
                        var (index, counts) = (ServiceIndex(), [Int]())
                        try await index.follow(store) { index in
                            counts.append(index.addresses(of: "db").count)
                            return counts.last != 100
                        }
                        #expect(counts[0] > number && counts == Array(counts[0]...100))
                    }
                }
            }
        }
    }

    @Test("an index whose position is too old loads again")
    func reload() async throws {
        try await withScratchDirectory { directory in
            var (index, options) = (ServiceIndex(), StoreOptions())
            // The first run records no feed, so it leaves a gap after the load.
            let former = try await MetadataStore.open(directory)
            try await former.put("/services/db/a", "old")
            try await index.follow(former) { _ in false }
            try await former.put("/services/db/a", "new")
            try await former.close()
            options.feedRetentionSeconds = 60
            let store = try await MetadataStore.open(directory, options: options)
            try await index.follow(store) { $0.addresses(of: "db") == ["old"] }
            #expect(index.addresses(of: "db") == ["new"])
            try await store.close()
        }
    }
}
