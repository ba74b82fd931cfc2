import Aviary
import Testing

// declare: begin
struct User: Codable, Equatable {
    var id: Int
    var email: String
    var city: String?

    static let byEmail = RecordIndex("email", unique: true, key: \User.email)
    static let byCity = RecordIndex("city", key: \User.city)
    static let all = RecordCollection("/users", key: \User.id).indexed(by: byEmail).indexed(by: byCity)
}
// declare: end

@Suite("Typed collections", .serialized, .timeLimit(.minutes(5)))
struct CollectionTests {
    private let plain = RecordCollection("/users", key: \User.id)

    @Test("the manual's example stores the documented znodes", arguments: Deployment.allCases)
    func example(deployment: Deployment) async throws {
        try await deployment.run { store, _ in
            // use: begin
            try await store.write { transaction in
                try await User.all.insert(User(id: 42, email: "ada@example.com", city: "London"), in: transaction)
            }
            let ada = try await store.read { try await User.all.find("ada@example.com", by: User.byEmail, in: $0) }
            let updates = store.observe { try await User.all.records(.equal(to: "London"), by: User.byCity, in: $0) }
            // use: end
            let stored = try await store.openView().walk("/users").reduce(into: [String]()) {
                $0.append("\($1.path) \($1.znode.text ?? "")")
            }
            let golden = [
                "/users ", "/users/indexes city multiple ready\nemail unique ready\n", "/users/indexes/city ",
                "/users/indexes/city/London#b42 b42", "/users/indexes/email ",
                "/users/indexes/email/ada@example.com b42",
                "/users/records ", #"/users/records/b42 {"city":"London","email":"ada@example.com","id":42}"#,
            ]
            #expect(stored == golden)
            var values = updates.makeAsyncIterator()
            #expect(try await values.next()?.first == ada && ada?.id == 42)
            try await store.write { try await User.all.put(User(id: 42, email: "ada@example.com"), in: $0) }
            #expect(try await values.next() == [])
        }
    }

    @Test("ranges and pages, and refused writes that change nothing", arguments: [Deployment.standalone, .remote])
    func queries(deployment: Deployment) async throws {
        let users = (-6..<6).map { User(id: $0, email: "\($0)", city: $0.isMultiple(of: 2) ? "a" : "a/b") }
        try await deployment.run { store, _ in
            try await store.write { transaction in
                #expect(try await User.all.find("a", by: User.byCity, in: transaction) == nil)
                try await inParallel(users.count) { try await User.all.insert(users[$0], in: transaction) }
                await expectError(.nodeExists) { try await User.all.insert(User(id: 0, email: "new"), in: transaction) }
                await expectError(.nodeExists, saying: "email/1") {
                    try await User.all.put(User(id: 0, email: "1"), in: transaction)
                }
                await expectError(.badArguments, saying: "city") { try await plain.delete(0, in: transaction) }
                await expectError(.badArguments) {
                    try await User.all.indexed(by: User.byCity).find(0, in: transaction)
                }
            }
            let view = try await store.openView()
            #expect(try await plain.records(in: view) == users)
            #expect(try await plain.records(KeyRange(from: -1, before: 2), in: view).map(\.id) == [-1, 0, 1])
            #expect(
                try await plain.records(KeyRange(after: -1, through: 2), descending: true, in: view).map(\.id) == [
                    2, 1, 0,
                ])
            #expect(
                try await User.all.records(by: User.byCity, following: users[8], limit: 2, in: view).map(\.id) == [
                    4, -5,
                ])
            #expect(try await User.all.records(KeyRange(after: "a"), by: User.byCity, in: view).count == 6)
            try await store.set(plain.recordsPath + "/a1", Array(#"{"id":1,"email":"edited"}"#.utf8))
            await expectError(.damaged) {
                try await store.read { try await User.all.find("1", by: User.byEmail, in: $0) }
            }
        }
    }

    @Test("a build stops at a duplicate, and resumes there", arguments: [Deployment.standalone, .remote])
    func build(deployment: Deployment) async throws {
        let indexed = plain.indexed(by: User.byEmail)
        try await deployment.run { store, other in
            try await store.write {
                for id in 0...300 { try await plain.put(User(id: id, email: "\(id % 300)"), in: $0) }
            }
            await expectError(.nodeExists, saying: "a0 and c300") { try await indexed.buildIndexes(in: store) }
            await expectError(.notReady) {
                try await store.read { try await indexed.find("0", by: User.byEmail, in: $0) }
            }
            try await store.write { try await indexed.delete(300, in: $0) }
            // The build does not visit records that were appended after it began.
            try await store.write {
                for id in 400..<410 { try await indexed.put(User(id: id, email: "\(id)"), in: $0) }
            }
            try await indexed.buildIndexes(in: other) { #expect($0 == "email" && $1 == 44) }
            #expect(try await indexed.records(by: User.byEmail, in: other.openView()).count == 310)
            try await plain.dropIndex(named: "email", in: store)
            try await store.write { try await plain.delete(0, in: $0) }
            #expect(try await store.childNames(of: "/users/indexes", limit: 1) == [])
        }
    }

    @Test("a write that began before a whole build still reaches the index", arguments: Deployment.allCases)
    func writeAcrossBuild(deployment: Deployment) async throws {
        try await deployment.run { store, other in
            try await store.write { try await plain.put(User(id: 1, email: "a"), in: $0) }
            try await store.write(.concurrent) { transaction in
                try await User.all.put(User(id: 2, email: "b"), in: transaction)
                try await elsewhere { try await User.all.buildIndexes(in: other) }
            }
            #expect(try await User.all.records(by: User.byEmail, in: store.openView()).map(\.id) == [1, 2])
        }
    }

    @Test(
        "inserts without a closure are atomic, and reach an index that is rebuilt",
        arguments: [Deployment.standalone, .remote])
    func directInserts(deployment: Deployment) async throws {
        try await deployment.run { store, other in
            try await User.all.insert(User(id: -1, email: "first"), into: store)
            await expectError(.nodeExists, saying: "unique index") {
                try await User.all.insert(
                    contentsOf: [User(id: -2, email: "a"), User(id: -3, email: "a")], into: store)
            }
            await expectError(.badArguments, saying: "city") {
                try await plain.insert(User(id: -2, email: "a"), into: store)
            }
            await expectError(.badArguments, saying: "nested") {
                try await store.write { _ in try await User.all.insert(User(id: -2, email: "a"), into: store) }
            }
            await expectError(.tooLarge) {
                let email = String(repeating: "x", count: 1 << 20)
                let large = RecordCollection("/large", key: \User.id)
                for user in [User(id: 1, email: ""), User(id: 2, email: email)] {
                    try await large.insert(user, into: store)
                }
            }
            await expectError(.badArguments, saying: "/users/indexes/email/x") {
                try await User.all.insert(User(id: -2, email: String(repeating: "x", count: 70_000)), into: store)
            }
            let inserted = Count()
            try await inParallel(5) { task in
                guard task < 4 else {
                    try await User.all.dropIndex(named: "city", in: other)
                    return try await User.all.buildIndexes(in: other)
                }
                for id in task * 25..<(task + 1) * 25 {
                    do {
                        try await User.all.insert(User(id: id, email: "\(id % 50)", city: "a"), into: store)
                        inserted.add()
                    } catch AviaryError.Code.nodeExists {}
                }
            }
            try await store.sync()
            let view = try await store.openView()
            #expect(try await plain.records(in: view).count == 51 && inserted.value == 50)
            #expect(try await User.all.records(by: User.byEmail, in: view).count == 51)
            #expect(try await User.all.records(by: User.byCity, in: view).count == 50)
        }
    }

    @Test("an insert without a closure does not wait for the lock", arguments: [Deployment.standalone, .remote])
    func insertBesideClosure(deployment: Deployment) async throws {
        try await deployment.run { store, _ in
            try await User.all.insert(User(id: 1, email: "a"), into: store)
            try await store.write(TransactionOptions(retryLimit: 0, lockMilliseconds: .max)) { transaction in
                try await elsewhere { try await User.all.insert(User(id: 2, email: "b"), into: store) }
                // If the lock had been revoked, the view would have expired.
                #expect(try await User.all.find(1, in: transaction) != nil)
            }
        }
    }

    private struct Lowercased: Codable {
        var text: String

        init(_ text: String) { self.text = text }
        init(from decoder: any Decoder) throws { text = try String(from: decoder) }
        func encode(to encoder: any Encoder) throws { try text.lowercased().encode(to: encoder) }
    }

    @Test("a record that changes in its encoding leaves no orphaned entry")
    func lossyEncoding() async throws {
        let index = RecordIndex("text", key: \Lowercased.text)
        let words = RecordCollection("/words", key: \Lowercased.text).indexed(by: index)
        try await Deployment.withStore { store in
            try await store.write { try await words.insert(Lowercased("A"), in: $0) }
            #expect(try await words.records(by: index, in: store.openView()).count == 1)
            try await store.write { try await words.delete("a", in: $0) }
            #expect(try store.childNames(of: "/words/indexes/text", limit: 1) == [])
        }
    }

    @Test("the ACL protects records and index keys")
    func access() async throws {
        let rules = [AccessRule(.all, scheme: "digest", identity: "a:b")]
        let closed = RecordCollection("/app/users", access: rules) { (user: User) in KeyTuple(user.email, user.id, true)
        }.indexed(by: User.byEmail)
        try await Deployment.withStore { store in
            try await store.write { try await closed.put(User(id: 1, email: "a"), in: $0) }
            let unprotected = RecordCollection("/app/users", key: \User.id).indexed(by: User.byCity)
            await expectError(.invalidAccess) { try await unprotected.buildIndexes(in: store) }
            for try await entry in try store.openView().walk("/app") {
                #expect(try store.acl(of: entry.path) == (entry.path == "/app" ? [.open] : rules))
            }
            #expect(try await closed.records(.prefix("a", 1), in: store.openView()).count == 1)
        }
    }
}
