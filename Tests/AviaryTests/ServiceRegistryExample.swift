import Aviary
import FoundationEssentials
import TestSupport
import Testing

// registry: begin
typealias RegistryStore = TransactionalStore & ChangeFeedSource

struct Instance: Codable, Equatable {
    var service: String
    var address: String

    static let all = RecordCollection("/services", ephemeral: true) { (instance: Instance) in
        KeyTuple(instance.service, instance.address)
    }
}

/// Registers an instance until its session ends. Returns false if the service has enough other instances.
func register(_ address: String, as service: String, limit: Int, in store: some RegistryStore) async throws -> Bool {
    try await store.write { transaction in
        let instances = try await Instance.all.records(.prefix(service), in: transaction)
        guard instances.count(where: { $0.address != address }) < limit else { return false }
        try await Instance.all.put(Instance(service: service, address: address), in: transaction)
        return true
    }
}
// registry: end

// mirror: begin
/// A local copy of the registry. A program can save it, and resume from it at any replica.
struct ServiceIndex: Codable {
    private var position: ChangePosition?
    /// By the paths of their znodes.
    private var instances: [String: Instance] = [:]

    func addresses(of service: String) -> [String] { instances.values.filter { $0.service == service }.map(\.address) }

    /// Keeps the copy current, and passes each version to `publish` until that returns false.
    mutating func follow(_ store: some RegistryStore, publish: (ServiceIndex) -> Bool) async throws {
        while !Task.isCancelled {
            do {
                if position == nil { self = try await Self.load(store) }
                guard let start = position, publish(self) else { return }
                let feed = store.changes(under: Instance.all.recordsPath, after: start)
                for try await transaction in feed.reportingProgress(every: .seconds(60)) {
                    for (path, instance) in try Instance.all.changes(in: transaction) { instances[path] = instance }
                    position = transaction.position
                    guard publish(self) else { return }
                }
            } catch AviaryError.Code.positionTooOld, AviaryError.Code.viewExpired {
                position = nil
            }
        }
    }

    private static func load(_ store: some RegistryStore) async throws -> ServiceIndex {
        try await store.read(.linearizable) { view in
            var index = ServiceIndex()
            for instance in try await Instance.all.records(in: view) {
                index.instances[Instance.all.path(of: instance)] = instance
            }
            index.position = view.position
            return index
        }
    }
}
// mirror: end

/// Runs the example in docs/getting-started/service-registry.md. The lint checks that the page has the same code.
@Suite("The service registry example", .serialized, .timeLimit(.minutes(5)))
struct ServiceRegistryExample {
    @Test("the index loads, follows, and resumes at another store", arguments: Deployment.allCases)
    func registry(deployment: Deployment) async throws {
        try await deployment.run(feedRetentionSeconds: 3_600) { store, other in
            var lines: [[String]] = []
            func print(_ line: [String]) { lines.append(line) }
            // use: begin
            _ = try await register("10.0.0.7:80", as: "web", limit: 3, in: store)
            for try await instances in Instance.all.observe(.prefix("web"), in: store) {
                print(instances.map(\.address))
                if !instances.isEmpty { break }
            }
            // use: end
            var index = ServiceIndex()
            try await index.follow(store) { _ in false }
            #expect(lines == [["10.0.0.7:80"]])

            try await withThrowingDiscardingTaskGroup { group in
                for number in 0..<8 {
                    let writer = number < 4 ? store : other
                    group.addTask { _ = try await register("host-\(number)", as: "web", limit: 3, in: writer) }
                }
            }
            let session = try await store.openSession(timeoutMilliseconds: 30_000)
            for name in ["a", "b"] {
                let instance = Instance(service: "web", address: name)
                _ = try await session.create(
                    Instance.all.path(of: instance), Array(JSONEncoder().encode(instance)), mode: .ephemeral,
                    access: [.open])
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
            try await withThrowingDiscardingTaskGroup { group in
                for number in 0..<100 {
                    try await other.write {
                        try await Instance.all.put(Instance(service: "db", address: "\(number)"), in: $0)
                    }
                    guard number.isMultiple(of: 10) else { continue }
                    group.addTask {
                        var (index, counts) = (ServiceIndex(), [Int]())
                        // This store may not have applied the other's write yet.
                        try await store.sync()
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
            _ = try await register("old", as: "db", limit: 1, in: former)
            try await index.follow(former) { _ in false }
            try await former.write { try await Instance.all.delete(KeyTuple("db", "old"), in: $0) }
            try await former.close()
            options.feedRetentionSeconds = 60
            let store = try await MetadataStore.open(directory, options: options)
            _ = try await register("new", as: "db", limit: 1, in: store)
            try await index.follow(store) { $0.addresses(of: "db") == ["old"] }
            #expect(index.addresses(of: "db") == ["new"])
            try await store.close()
        }
    }
}
