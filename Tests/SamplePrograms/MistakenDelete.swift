import Aviary
import FoundationEssentials

/// Deletes all its records by mistake, keeps writing, and restores them as the manual describes.
struct MistakenDelete {
    private struct User: Codable, Equatable {
        var id: Int
        var email: String

        static let byEmail = RecordIndex("email", unique: true, key: \User.email)
        static let all = RecordCollection("/users", key: \User.id).indexed(by: byEmail)

        init(_ id: Int) {
            self.id = id
            email = "user-\(id)@example.com"
        }
    }

    let store: MetadataStore
    let journal: Journal

    /// - Parameter shape: the number of records, and the seconds between the mistake and its undo, separated by `x`.
    func run(_ shape: String) async throws {
        let counts = shape.split(separator: "x").compactMap { Int($0) }
        let users = (0..<counts[0]).map(User.init)
        for first in stride(from: 0, to: users.count, by: 1_000) {
            try await User.all.insert(contentsOf: users[first...].prefix(1_000), into: store)
        }
        let service = Task { [store] in
            var count = 0
            while (try? await store.put("/visits", "\(count)")) != nil { count += 1 }
            return count
        }
        while try await store.write({ try await User.all.deleteAll(.all, limit: 1_000, in: $0) }) > 0 {}
        let end = ContinuousClock.now + .seconds(counts[1])
        while .now < end { try await store.put("/clock", "") }
        let duration = try await ContinuousClock().measure(undo)
        service.cancel()
        let restored = try await store.read { try await User.all.records(in: $0) }
        let isIntact = try await User.all.verify(in: store).problems.isEmpty
        guard restored == users, isIntact else { return journal.write("failed with \(restored.count) records") }
        journal.write("restored \(restored.count) in \(duration), beside \(await service.value) other writes")
    }

    private func undo() async throws {
        // undo: begin
        // Find the first delete of the last ten minutes.
        let start = Date.now - 600
        let deletes = try await store.history.transactions(under: User.all.recordsPath, limit: .max) {
            $0.time > start && !$0.deleted.isEmpty
        }
        guard let mistake = deletes.first else { return print("no record was deleted since \(start)") }

        // Insert the records that are missing now, a page at a time.
        let past = try await store.history.openView(at: .before(mistake))
        var page = try await User.all.records(limit: 1_000, in: past)
        while !page.isEmpty {
            try await store.write { transaction in
                for user in page where try await !User.all.contains(user.id, in: transaction) {
                    try await User.all.insert(user, in: transaction)
                }
            }
            page = try await User.all.records(following: page.last, limit: 1_000, in: past)
        }
        // undo: end
    }
}
