import Aviary
import Testing

@Suite("Collections through deploys and outside changes", .serialized, .timeLimit(.minutes(5)))
struct CollectionAccidentTests {
    private struct Job<State: Codable & OrderedKey, Details: Codable & Sendable>: Codable {
        var id: Int
        var name: String
        var state: State
        var details: Details

        static var byState: RecordIndex<Job, State> { RecordIndex("state", key: \.state) }
        static var byName: RecordIndex<Job, String> { RecordIndex("name", unique: true, key: \.name) }
        /// Each use is a first one, as in a program that has just started.
        static var all: RecordCollection<Job, Int> {
            RecordCollection("/jobs", key: \.id).indexed(by: byState).indexed(by: byName)
        }
    }

    private enum State: String, Codable, OrderedKey { case queued, done }
    private struct Details: Codable { var note: String? }
    private typealias Old = Job<State, Details>
    private typealias New = Job<String, [String: String]>

    private func job(_ id: Int, _ name: String) -> Old { Old(id: id, name: name, state: .queued, details: Details()) }

    private func withJobs(_ deployment: Deployment, _ body: (any TransactionalStore) async throws -> Void) async throws
    {
        try await deployment.run { store, _ in
            try await Old.all.insert(contentsOf: [job(1, "c"), job(2, "B"), job(3, "a")], into: store)
            try await body(store)
        }
    }

    @Test("an old writer keeps a new property", arguments: [Deployment.standalone, .remote])
    func newProperty(deployment: Deployment) async throws {
        try await withJobs(deployment) { store in
            try await New.all.insert(
                New(id: 4, name: "d", state: "done", details: ["note": "a", "owner": "b"]), into: store)
            try await store.write { try await Old.all.put(job(4, "d"), in: $0) }
            #expect(try await New.all.find(4, in: store.openView())?.details == ["owner": "b"])
        }
    }

    @Test("an old writer deletes and replaces records with a new case", arguments: [Deployment.standalone, .remote])
    func newCase(deployment: Deployment) async throws {
        try await withJobs(deployment) { store in
            try await New.all.insert(New(id: 4, name: "d", state: "paused", details: [:]), into: store)
            try await store.write { transaction in
                try await New.all.insert(New(id: 5, name: "e", state: "paused", details: [:]), in: transaction)
                await expectError(.nodeExists) { try await Old.all.insert(job(6, "d"), in: transaction) }
                try await Old.all.put(job(4, "f"), in: transaction)
                try await Old.all.delete(5, in: transaction)
            }
            #expect(try await store.childNames(of: "/jobs/indexes/name", limit: 9) == ["B", "a", "c", "f"])
            #expect(try await store.childNames(of: "/jobs/indexes/state", limit: 9) == (1...4).map { "queued#a\($0)" })
        }
    }

    @Test("an undeclared change of an index's key is refused", arguments: [Deployment.standalone, .remote])
    func changedIndexKey(deployment: Deployment) async throws {
        let byName = RecordIndex("name", unique: true) { (job: Old) in job.name.lowercased() }
        let changed = RecordCollection("/jobs", key: \Old.id).indexed(by: Old.byState).indexed(by: byName)
        try await withJobs(deployment) { store in
            await expectError(.damaged, saying: "version") {
                try await changed.find("b", by: byName, in: store.openView())
            }
            await expectError(.damaged) { try await changed.insert(job(4, "b"), into: store) }
            await expectError(.damaged) { try await store.write { try await changed.put(job(4, "b"), in: $0) } }
        }
    }

    @Test("an undeclared change of the primary key is refused", arguments: [Deployment.standalone, .remote])
    func changedPrimaryKey(deployment: Deployment) async throws {
        let changed = RecordCollection("/jobs", key: \Old.name).indexed(by: Old.byState).indexed(by: Old.byName)
        try await withJobs(deployment) { store in
            await expectError(.damaged, saying: "keyFrom") {
                try await changed.records(following: job(3, "a"), limit: 3, in: store.openView())
            }
            await expectError(.damaged) { try await changed.find("a", in: store.openView()) }
            try await store.create("/jobs/needs-repair")
            await expectError(.damaged) { try await changed.insert(job(4, "d"), into: store) }
        }
    }

    @Test("a queue continues after outside changes", arguments: [Deployment.standalone, .remote])
    func outsideChanges(deployment: Deployment) async throws {
        try await withJobs(deployment) { store in
            try await store.delete("/jobs/records/a1")
            try await store.set("/jobs/records/a2", Array(#"{"id":2,"name":"x","state":"done","details":{}}"#.utf8))
            try await store.write { transaction in
                #expect(try await Old.all.delete(2, in: transaction))
                #expect(try await Old.all.find(.queued, by: Old.byState, in: transaction)?.id == 3)
                try await Old.all.insert(job(4, "c"), in: transaction)
            }
        }
    }

    @Test("an index that the catalog has lost can be dropped and built", arguments: [Deployment.standalone, .remote])
    func lostIndex(deployment: Deployment) async throws {
        try await withJobs(deployment) { store in
            try await store.set("/jobs/indexes", [])
            try await Old.all.dropIndex(named: "state", in: store)
            #expect(try await store.exists("/jobs/indexes/state") == nil)
            try await Old.all.buildIndexes(in: store)
            #expect(try await Old.all.records(by: Old.byName, in: store.openView()).map(\.id) == [2, 3, 1])
        }
    }

    @Test("a collection works after all records were deleted as a tree", arguments: [Deployment.standalone, .remote])
    func deletedRecords(deployment: Deployment) async throws {
        try await withJobs(deployment) { store in
            try await store.write { try await $0.deleteTree(Old.all.recordsPath) }
            try await Old.all.dropIndex(named: "state", in: store)
            try await Old.all.buildIndexes(in: store)
            try await Old.all.insert(job(1, "a"), into: store)
            #expect(try await Old.all.records(by: Old.byName, in: store.openView()).map(\.id) == [1])
        }
    }
}
