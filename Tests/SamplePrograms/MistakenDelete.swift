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
        // The mistake must begin in a later millisecond than the last insert.
        let loaded = Date.now
        while Date.now < loaded + 0.005 { try await store.put("/clock", "") }
        let service = Task { [store] in
            var count = 0
            while (try? await store.put("/visits", "\(count)")) != nil { count += 1 }
            return count
        }
        while try await store.write({ try await User.all.deleteAll(.all, limit: 1_000, in: $0) }) > 0 {}
        let end = ContinuousClock.now + .seconds(counts[1])
        while .now < end { try await store.put("/clock", "") }
        let duration = try await ContinuousClock().measure { try await undo(to: findMistake()) }
        service.cancel()
        let restored = try await store.read { try await User.all.records(in: $0) }
        let isIntact = try await User.all.verify(in: store).problems.isEmpty
        guard restored == users, isIntact else { return journal.write("failed with \(restored.count) records") }
        journal.write("restored \(restored.count) in \(duration), beside \(await service.value) other writes")
    }

    /// Returns a time just before the first delete.
    private func findMistake() async throws -> Date {
        // find: begin
        let deletes = try await store.history.transactions(under: User.all.recordsPath) { !$0.deleted.isEmpty }
        for delete in deletes { print("\(delete.time), zxid \(delete.zxid): \(delete.deleted.count) records") }
        // find: end
        return deletes[0].time - 0.001
    }

    private func undo(to start: Date) async throws {
        // undo: begin
        // `start` is just before the mistake began. This throws if the history does not reach back that far.
        let past = try await store.history.openView(at: .time(start))

        // Restore the records that are missing now, a page at a time.
        var page = try await User.all.records(limit: 1_000, in: past)
        while !page.isEmpty {
            let conflicts = try await store.write { transaction in
                var conflicts: [User] = []
                for user in page where try await !User.all.contains(user.id, in: transaction) {
                    do {
                        try await User.all.restore(user.id, from: past, in: transaction)
                    } catch AviaryError.Code.nodeExists {
                        conflicts.append(user)
                    }
                }
                return conflicts
            }
            for user in conflicts { print("user \(user.id) was not restored: a newer record has its email") }
            page = try await User.all.records(following: page.last, limit: 1_000, in: past)
        }
        // undo: end
    }
}
