import Aviary
import Testing

@Suite("Migrations, repairs and range calls of collections", .serialized, .timeLimit(.minutes(5)))
struct CollectionMaintenanceTests {
    // migration: begin
    struct Customer: Codable {
        var id: Int
        var email: String
        var cities: [String]

        struct OneCity: Codable { var city: String? }
        struct ManyCities: Codable { var cities: [String] }

        static let byEmail = RecordIndex("email", unique: true, key: \Customer.email)
        static let byCity = RecordIndex("city", keys: \Customer.cities).version(2)
        static let all = RecordCollection("/users", key: \Customer.id).indexed(by: byEmail).indexed(by: byCity)
            .migration(to: 2) { (old: OneCity) in ManyCities(cities: old.city.map { [$0] } ?? []) }
    }
    // migration: end

    private func withUsers(_ count: Int, _ deployment: Deployment, _ body: (Deployment.Store) async throws -> Void)
        async throws
    {
        try await deployment.run { store, _ in
            try await User.all.insert(
                contentsOf: (0..<count).map { User(id: $0, email: "u\($0)", city: "c\($0 % 2)") }, into: store)
            try await body(store)
        }
    }

    /// Stops after the first batch of records.
    private func beginMigration<Record, Key>(of collection: RecordCollection<Record, Key>, in store: Deployment.Store)
        async
    {
        let task = Task {
            try await collection.migrate(in: store) { stage, _ in
                if stage == "converting records" { withUnsafeCurrentTask { $0?.cancel() } }
            }
        }
        await expectError(.cancelled) { try await task.value }
    }

    @Test(
        "a migration shuts out old programs, serves new ones, and resumes", arguments: [Deployment.standalone, .remote])
    func migration(deployment: Deployment) async throws {
        try await withUsers(140, deployment) { store in
            let added = Customer(id: 500, email: "new", cities: ["x", "y", "x"])
            await expectError(.notReady, saying: "call migrate") { try await Customer.all.insert(added, into: store) }
            await beginMigration(of: Customer.all, in: store)
            #expect(try await store.get("/users/migration-cursor").text == "c139 c127")
            await expectError(.newerVersion) { try await User.all.insert(User(id: -1, email: "old"), into: store) }
            await expectError(.newerVersion) { try await User.all.find(0, in: store.openView()) }
            await expectError(.newerVersion) { try await User.all.migrate(in: store) }
            try await Customer.all.insert(added, into: store)
            try await store.write { try await Customer.all.put(Customer(id: 138, email: "e", cities: []), in: $0) }
            #expect(try await Customer.all.find("u139", by: Customer.byEmail, in: store.openView())?.cities == ["c1"])
            try await Customer.all.migrate(in: store) { _, count in #expect(count == 12) }
            #expect(
                try await store.get("/users/indexes").text == "version 2\ncity multiple ready 2\nemail unique ready\n")
            #expect(
                try await store.get("/users/records/c138").text
                    == #"{"$aviary.version":2,"cities":[],"email":"e","id":138}"#)
            let view = try await store.openView()
            #expect(try await Customer.all.count(by: Customer.byCity, in: view) == 140)
            #expect(
                try await Customer.all.records(KeyRange(from: "x"), by: Customer.byCity, in: view).map(\.id) == [500])
            #expect(try await Customer.all.records(by: Customer.byCity, following: added, in: view).isEmpty)
            // calls: begin
            for problem in try await Customer.all.checkMigration(in: store).problems { print(problem.message) }
            try await Customer.all.migrate(in: store) { stage, count in print("\(stage): \(count)") }
            let report = try await Customer.all.verify(in: store)
            for problem in report.problems { print(problem.kind, problem.path, problem.message) }
            // calls: end
            #expect(report.problemCount == 0 && report.recordCount == 141)
            try await store.set("/users/records/c500", [])
            #expect(try await Customer.all.count(by: Customer.byCity, in: store.openView()) == 140)
        }
    }

    @Test("a mistaken migration is refused before it shuts anyone out")
    func mistakes() async throws {
        try await withUsers(5, .standalone) { store in
            let mistakes: [(AviaryError.Code, RecordCollection<User, Int>)] = [
                (.badArguments, User.all.migration(to: 3)),
                (.badArguments, User.all.migration(to: 2, keyFrom: "city")),
                (.badArguments, User.all.migration(to: 2, keyFrom: "email")),
                (.badArguments, RecordCollection("/users", key: \User.id).migration(to: 2)),
                (.damaged, User.all.migration(to: 2) { (old: Customer) in old }),
                (
                    .damaged,
                    User.all.migration(to: 2) { (old: User) in User(id: old.id, email: old.email + "!", city: old.city)
                    }
                ),
                (
                    .damaged,
                    User.all.migration(to: 2) { (old: User) in User(id: old.id + 1, email: old.email, city: old.city) }
                ),
            ]
            for (code, collection) in mistakes { await expectError(code) { try await collection.migrate(in: store) } }
            try await User.all.insert(User(id: 9, email: "old"), into: store)
        }
    }

    @Test("records move to names that other records still have", arguments: [Deployment.standalone, .remote])
    func newPrimaryKey(deployment: Deployment) async throws {
        let key: @Sendable (User) -> Int = { $0.id < 1_000 ? $0.id * 2 : $0.id - 1_000 }
        let moved = RecordCollection("/users", key: key).indexed(by: User.byEmail).indexed(by: User.byCity)
            .indexed(by: RecordIndex("next", unique: true, key: key)).migration(to: 2, keyFrom: "next")
        try await withUsers(140, deployment) { store in
            try await store.setACL("/users/records/a1", [.readable], version: nil)
            await beginMigration(of: moved, in: store)
            await expectError(.notReady) { try await moved.dropIndex(named: "next", in: store) }
            try await moved.insert(User(id: 1_135, email: "parked"), into: store)
            await expectError(.nodeExists) { try await moved.insert(User(id: 139, email: "twin"), into: store) }
            try await store.write { transaction in
                try await moved.put(User(id: 138, email: "changed"), in: transaction)
                #expect(try await moved.delete(274, in: transaction))
                #expect(try await !moved.delete(133, in: transaction))
            }
            let during = try await moved.records(in: store.openView())
            #expect(during.map(key) == ((0..<140).map { $0 * 2 }.filter { $0 != 274 } + [135]).sorted())
            try await moved.migrate(in: store)
            #expect(try await moved.records(in: store.openView()) == during)
            #expect(try await store.acl(of: "/users/records/a2") == [.readable])
            #expect(try await moved.verify(in: store).problems == [])
        }
    }

    @Test("a repair corrects entries, and reports what needs a decision", arguments: [Deployment.standalone, .remote])
    func repair(deployment: Deployment) async throws {
        try await withUsers(6, deployment) { store in
            try await store.write { transaction in
                try await transaction.put("/users/needs-repair", "")
                try await transaction.put("/users/indexes/email/junk", "..")
                try await transaction.put("/users/records/a1", json: User(id: 1, email: "edited", city: "c1"))
                try await transaction.put("/users/records/a2", "garbage")
                try await transaction.put("/users/records/a7", json: User(id: 7, email: "u0"))
                try await transaction.put("/users/records/a8", json: User(id: 9, email: "u9"))
            }
            let lasting: [CollectionReport.Problem.Kind] = [.unreadable, .duplicateKey, .wrongPrimaryKey]
            #expect(
                try await User.all.verify(in: store).problems.map(\.kind) == [.wrongEntry, .wrongEntry, .missingEntry]
                    + lasting)
            let skipped = Count()
            // skipping: begin
            let tolerant = User.all.skippingUnreadable { path, error in print("skipped \(path): \(error)") }
            // skipping: end
            #expect(try await tolerant.records(limit: 3, in: store.openView()).map(\.id) == [0, 1, 3])
            let found = try await User.all.skippingUnreadable { _, _ in skipped.add() }
                .records(by: User.byEmail, limit: 2, in: store.openView())
            #expect(found.map(\.id) == [0, 3] && skipped.value == 1)
            let report = try #require(try await User.all.migrate(in: store))
            #expect(
                Set(report.problems.map(\.kind)) == Set(lasting) && report.repairedCount == 3
                    && report.isMarkedForRepair)
            for problem in report.problems {
                try await store.write { try await User.all.deleteRecord(at: problem.path, in: $0) }
            }
            let (reports, continuation) = AsyncStream.makeStream(of: CollectionReport.self)
            let task = Task { try await User.all.repairWhenMarked(in: store) { continuation.yield($0) } }
            #expect(await reports.first { _ in true }?.isMarkedForRepair == false)
            task.cancel()
            _ = await task.result
            #expect(try await User.all.records(by: User.byEmail, in: store.openView()).map(\.id) == [1, 0, 3, 4, 5])
        }
    }

    @Test("a migration that the data blocks leaves a way out")
    func blockedMigration() async throws {
        let key: @Sendable (User) -> Int = { $0.id / 2 }
        let moved = RecordCollection("/users", key: key).indexed(by: User.byEmail).indexed(by: User.byCity)
            .indexed(by: RecordIndex("next", unique: true, key: key)).migration(to: 2, keyFrom: "next")
        try await withUsers(3, .standalone) { store in
            await expectError(.nodeExists) { try await moved.migrate(in: store) }
            try await store.write { try await User.all.delete(1, in: $0) }
            try await store.set("/users/records/a0", [])
            await expectError(.damaged, saying: "deleteRecord") { try await moved.migrate(in: store) }
            try await store.write { try await moved.deleteRecord(at: "/users/records/a0", in: $0) }
            #expect(try await moved.migrate(in: store)?.problems == [])
            // A restore brings back two records, each under the other's new name, and a copy of a present one.
            for (name, id) in [("a5", 12), ("a6", 10)] {
                try await store.write { try await $0.put("/users/records/\(name)", json: User(id: id, email: name)) }
            }
            try await store.write { try await $0.put("/users/records/a2", json: User(id: 2, email: "u2", city: "c0")) }
            #expect(try await moved.records(in: store.openView()).map(\.id) == [2])
            #expect(try await store.write { try await moved.delete(5, in: $0) } == false)
            #expect(try await moved.repair(in: store).problems == [])
            #expect(try await moved.records(in: store.openView()).map(\.id) == [2, 10, 12])
        }
    }

    @Test("added records stop no program, and only one with all indexes can repair them")
    func addedRecords() async throws {
        let older = RecordCollection("/users", key: \User.id).indexed(by: User.byCity)
        try await withUsers(5, .standalone) { store in
            for id in 5..<9 {
                try await store.write { try await $0.put("/users/records/a\(id)", json: User(id: id, email: "\(id)")) }
            }
            try await older.indexed(by: User.byEmail).insert(User(id: 9, email: "9"), into: store)
            try await store.create("/users/needs-repair")
            await expectError(.badArguments, saying: "email") { try await older.migrate(in: store) }
            await expectError(.badArguments, saying: "email") { try await older.verify(in: store) }
            #expect(try await User.all.migrate(in: store)?.repairedCount == 4)
        }
    }

    @Test("a large delete of undecodable records leaves their entries to a repair")
    func largeDelete() async throws {
        let blind = RecordCollection("/users", key: \Customer.id).indexed(by: Customer.byEmail)
            .indexed(by: RecordIndex("city", keys: \Customer.cities))
        try await withUsers(200, .standalone) { store async throws in
            #expect(try await store.write { try await blind.deleteAll(.all, in: $0) } == 200)
            #expect(try await User.all.count(by: User.byEmail, in: store.openView()) == 0)
            #expect(try await User.all.migrate(in: store)?.repairedCount ?? 0 > 0)
            #expect(try await store.exists("/users/indexes/email")?.childCount == 0)
        }
    }

    @Test("counts, scans and range deletes", arguments: [Deployment.standalone, .remote])
    func ranges(deployment: Deployment) async throws {
        try await withUsers(140, deployment) { store in
            var token: PageToken?
            var page: [User] = []
            for _ in 0..<2 {
                // scan: begin
                for try await (user, next) in User.all.scan(by: User.byCity, after: token, in: store).prefix(50) {
                    page.append(user)
                    token = next
                }
                // scan: end
            }
            #expect(try await User.all.records(by: User.byCity, limit: 100, in: store.openView()) == page)
            #expect(token?.rawValue == "312E636974792E313E633123623539")
            for wrong in [token, PageToken(rawValue: "/é")] {
                await expectError(.badArguments) {
                    try await User.all.scan(after: wrong, in: store).first { _ in true }
                }
            }
            #expect(
                try await User.all.scan(descending: true, in: store).reduce(into: []) { $0.append($1.record.id) }
                    == (0..<140).reversed())
            try await store.write { transaction async throws in
                #expect(try await User.all.count(.starting(with: "u13"), by: User.byEmail, in: transaction) == 11)
                #expect(try await User.all.deleteAll(.equal(to: "c0"), by: User.byCity, limit: 5, in: transaction) == 5)
                #expect(try await User.all.deleteAll(KeyRange(before: 20), in: transaction) == 15)
                #expect(try await User.all.count(in: transaction) == 120)
            }
            #expect(try await User.all.count(by: User.byCity, in: store.openView()) == 120)
        }
    }
}
