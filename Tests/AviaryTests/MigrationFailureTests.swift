import Aviary
import CoreTypes
import Testing

/// Version 2 of the application lowercases the addresses of its users.
@Suite("Migrations that fail", .serialized, .timeLimit(.minutes(10)))
struct MigrationFailureTests {
    private struct Address: Codable { var email: String }

    private static let byEmail = RecordIndex("email", unique: true, key: \User.email).version(2)
    private static let lowercased = RecordCollection("/users", key: \User.id).indexed(by: byEmail).indexed(
        by: User.byCity
    )
    .migration(to: 2) { (old: Address) in Address(email: old.email.lowercased()) }
    private static let stages = ["checking records", "preparing indexes", "building index email", "converting records"]

    private let new = Self.lowercased
    private let users = (0..<150).map { User(id: $0, email: "U\($0)", city: "c") }

    private func put(_ user: User, _ collection: RecordCollection<User, Int>, _ store: Deployment.Store) async throws {
        try await store.write { try await collection.put(user, in: $0) }
    }

    /// Stops after the first batch of a stage.
    private func interrupt(
        _ collection: RecordCollection<User, Int> = lowercased, at last: String, in store: Deployment.Store
    ) async {
        let task = Task {
            try await collection.migrate(in: store) { stage, _ in
                if stage == last { withUnsafeCurrentTask { $0?.cancel() } }
            }
        }
        await expectError(.cancelled) { try await task.value }
    }

    private func expectNoLeftovers(_ store: Deployment.Store) async throws {
        #expect(try await store.childNames(of: "/users/indexes", limit: 9) == ["city", "email"])
        #expect(try await store.get("/users/indexes").text?.contains(".") == false)
    }

    @Test(
        "the dry run lists every conflict, and the old version keeps working",
        arguments: [Deployment.standalone, .remote])
    func conflicts(deployment: Deployment) async throws {
        try await deployment.run { store, _ in
            try await User.all.insert(
                contentsOf: users + [User(id: 200, email: "u3"), User(id: 201, email: "u140")], into: store)
            try await store.set("/users/records/b77", [])
            let report = try await new.checkMigration(in: store)
            #expect(
                report.problems.map(\.kind) == [.unreadable, .duplicateKey, .duplicateKey] && report.recordCount == 152)
            #expect(report.problems.map(\.path) == ["b77", "c200", "c201"].map { "/users/records/" + $0 })
            await expectError(.damaged, saying: "2 more") { try await new.migrate(in: store) }
            try await put(users[77], User.all, store)
            await expectError(.nodeExists, saying: "a3 and c200") { try await new.migrate(in: store) }
            try await expectNoLeftovers(store)
            try await store.write { try await User.all.deleteAll(KeyRange(from: 200), in: $0) }
            try await new.migrate(in: store)
            #expect(try await new.find("u140", by: Self.byEmail, in: store.openView())?.id == 140)
            try await expectNoLeftovers(store)
        }
    }

    @Test("a conflict that is written after the check stops the commit", arguments: [Deployment.standalone, .remote])
    func lateConflict(deployment: Deployment) async throws {
        try await deployment.run { store, _ in
            try await User.all.insert(contentsOf: users, into: store)
            await expectError(.nodeExists, saying: "email/u140") {
                try await migrate(in: store) { try await put(User(id: 1, email: "u140"), User.all, store) }
            }
            try await expectNoLeftovers(store)
            try await put(users[1], User.all, store)
        }
    }

    @Test("a write that left no trace leaves a conflict that the new version resolves")
    func untracedConflict() async throws {
        try await Deployment.standalone.run { store, _ in
            try await User.all.insert(contentsOf: users, into: store)
            await interrupt(at: "building index email", in: store)
            try await store.put("/users/records/a1", json: User(id: 1, email: "u140", city: "c"))
            try await store.put("/users/records/c145", json: User(id: 145, email: "u140", city: "c"))
            await expectError(.nodeExists) { try await new.migrate(in: store) }
            #expect(try await new.find("u2", by: Self.byEmail, in: store.openView())?.id == 2)
            await expectError(.nodeExists) { try await new.insert(User(id: 500, email: "u149"), into: store) }
            for id in [1, 145] { try await put(User(id: id, email: "other\(id)", city: "c"), new, store) }
            try await new.migrate(in: store)
            try await new.repair(in: store)
            #expect(try await new.verify(in: store).problems == [])
        }
    }

    @Test("a migration that was left halfway without stand-ins resumes")
    func formerRelease() async throws {
        try await Deployment.standalone.run { store, _ in
            try await User.all.insert(contentsOf: users + [User(id: 200, email: "u3")], into: store)
            try await store.put("/users/indexes", "version 2 migrating\ncity multiple ready\nemail unique dropping 2\n")
            await expectError(.nodeExists) { try await new.migrate(in: store) }
            try await store.write { try await new.delete(200, in: $0) }
            try await new.migrate(in: store)
            #expect(try await new.records(by: Self.byEmail, in: store.openView()).count == 150)
        }
    }

    @Test("a declaration that lacks a stored index, or changes its keys, is refused")
    func wrongDeclaration() async throws {
        try await Deployment.standalone.run { store, _ in
            try await User.all.insert(contentsOf: users, into: store)
            await expectError(.badArguments, saying: "dropIndex") {
                try await RecordCollection("/users", key: \User.id).indexed(by: User.byEmail).migrate(in: store)
            }
            await expectError(.damaged, saying: "raise the index's version") {
                try await User.all.migration(to: 2) { (old: Address) in
                    Address(email: old.email == "U75" ? "x" : old.email)
                }
                .migrate(in: store)
            }
            try await put(User(id: 200, email: "old"), User.all, store)
        }
    }

    @Test("the old version can cancel a preparation")
    func cancellation() async throws {
        try await Deployment.standalone.run { store, _ in
            try await User.all.insert(contentsOf: users, into: store)
            await interrupt(at: "preparing indexes", in: store)
            try await User.all.insert(User(id: 200, email: "New"), into: store)
            let golden = ".changes multiple dropping\ncity multiple ready\nemail unique ready\n"
            #expect(try await store.get("/users/indexes").text == golden)
            let target = "version 2 migrating\ncity multiple ready\nemail unique dropping 2\nemail.2 unique ready 2\n"
            #expect(try await store.get("/users/indexes/.changes").text == "0 c149 c127\n" + target)
            #expect(try await store.childNames(of: "/users/indexes/.changes", limit: 9) == ["c200"])
            try await User.all.cancelMigration(in: store)
            try await expectNoLeftovers(store)
        }
    }

    /// Runs `body` between two batches of the preparation.
    private func migrate(in store: Deployment.Store, meanwhile body: @escaping @Sendable () async throws -> Void)
        async throws
    {
        let done = Count()
        try await new.migrate(in: store) { stage, _ in
            guard stage == "preparing indexes", done.value == 0 else { return }
            Task.detached(executorPreference: OneThread()) {
                await #expect(throws: Never.self) { try await body() }
                done.add()
            }
            while done.value == 0 {}
        }
    }

    @Test("a preparation that another program cancels is not restarted")
    func cancelledElsewhere() async throws {
        try await Deployment.standalone.run { store, _ in
            try await User.all.insert(contentsOf: users, into: store)
            await expectError(.conflict, saying: "cancelled") {
                try await migrate(in: store) { try await User.all.cancelMigration(in: store) }
            }
            try await expectNoLeftovers(store)
        }
    }

    @Test("a preparation visits the records again after an edit by another tool")
    func outsideEdit() async throws {
        try await Deployment.standalone.run { store, _ in
            try await User.all.insert(contentsOf: users, into: store)
            await expectError(.nodeExists) {
                try await migrate(in: store) {
                    try await store.put("/users/records/a1", json: User(id: 1, email: "u140", city: "c"))
                    try await store.create("/users/needs-repair")
                }
            }
            try await put(User(id: 200, email: "Old"), User.all, store)
        }
    }

    @Test("a preparation does not keep the keys of a closure that was corrected")
    func correctedClosure() async throws {
        try await Deployment.standalone.run { store, _ in
            try await User.all.insert(contentsOf: users, into: store)
            let wrong = RecordCollection("/users", key: \User.id).indexed(by: Self.byEmail).indexed(by: User.byCity)
                .migration(to: 2)
            await interrupt(wrong, at: "preparing indexes", in: store)
            await interrupt(at: "building index email", in: store)
            #expect(try await new.find("u1", by: Self.byEmail, in: store.openView())?.id == 1)
        }
    }

    @Test("migrate removes a preparation that buildIndexes has overtaken, but not that of a newer program")
    func obsoletePreparation() async throws {
        try await Deployment.standalone.run { store, _ in
            let plain = RecordCollection("/users", key: \User.id)
            try await plain.insert(contentsOf: users, into: store)
            await interrupt(User.all, at: "preparing indexes", in: store)
            try await plain.migrate(in: store)
            #expect(try await store.exists("/users/indexes/.changes") != nil)
            try await User.all.buildIndexes(in: store)
            try await User.all.migrate(in: store)
            try await expectNoLeftovers(store)
        }
    }

    @Test("a repair mark hides no duplicate in an index that stays")
    func markedCollection() async throws {
        try await Deployment.standalone.run { store, _ in
            try await User.all.insert(contentsOf: users + [User(id: 200, email: "u75")], into: store)
            try await store.create("/users/needs-repair")
            let unraised = User.all.migration(to: 2) { (old: Address) in Address(email: old.email.lowercased()) }
            #expect(try await unraised.checkMigration(in: store).problems.map(\.kind) == [.duplicateKey])
        }
    }

    @Test("at every stage, one version reads and writes like the model", arguments: Deployment.allCases)
    func model(deployment: Deployment) async throws {
        try await deployment.run { store, other in
            try await User.all.insert(contentsOf: users, into: store)
            var random = SplitMix64(seed: 7)
            var emails = Dictionary(uniqueKeysWithValues: users.map { ($0.id, $0.email) })
            for (number, stage) in Self.stages.enumerated() {
                try await other.sync()
                await interrupt(at: stage, in: other)
                try await store.sync()
                let isCommitted = number >= 2
                if isCommitted { emails = emails.mapValues { $0.lowercased() } }
                let (collection, index) = isCommitted ? (new, Self.byEmail) : (User.all, User.byEmail)
                await expectError(isCommitted ? .newerVersion : .notReady) {
                    try await put(users[0], isCommitted ? User.all : new, store)
                }
                for _ in 0..<25 {
                    let id = Int(random.next() % 170)
                    let email = (isCommitted ? "u" : "U") + "\(random.next() % 300)"
                    if random.next() % 5 == 0 {
                        #expect(
                            try await store.write { try await collection.delete(id, in: $0) } == (emails[id] != nil))
                        emails[id] = nil
                    } else if emails.contains(where: { $0.value == email && $0.key != id }) {
                        await expectError(.nodeExists) { try await put(User(id: id, email: email), collection, store) }
                    } else {
                        try await put(User(id: id, email: email, city: "c"), collection, store)
                        emails[id] = email
                    }
                }
                let view = try await store.openView()
                #expect(
                    try await collection.records(by: index, in: view).map(\.email) == emails.values.sorted(), "\(stage)"
                )
                #expect(try await collection.count(by: index, in: view) == emails.count, "\(stage)")
                // More than one batch must remain for the next stage.
                try #require(emails.count > 128)
            }
            try await new.migrate(in: store)
            #expect(try await new.verify(in: store).problems == [])
            try await expectNoLeftovers(store)
        }
    }

    @Test("two programs migrate at once beside a writer that follows the version")
    func rollingDeploy() async throws {
        try await Deployment.mixed.run { store, other in
            try await User.all.insert(contentsOf: users, into: store)
            try await inParallel(3) { task in
                guard task == 2 else { return _ = try await new.migrate(in: task == 0 ? store : other) }
                var id = 200
                do {
                    while true {
                        try await User.all.insert(User(id: id, email: "U\(id)"), into: store)
                        id += 1
                    }
                } catch AviaryError.Code.newerVersion {}
                #expect(try await store.read { try await new.records(by: Self.byEmail, in: $0).count } == id - 50)
            }
            #expect(try await new.verify(in: store).problems == [])
            try await expectNoLeftovers(store)
        }
    }
}
