import Aviary
import Foundation
import TestSupport
import Testing

@Suite("The past of an embedded store", .serialized, .timeLimit(.minutes(5)))
struct StoreHistoryTests {
    private struct Item: Codable, Equatable {
        static let byGroup = RecordIndex("group", key: \Item.group)
        static let all = RecordCollection("/items", key: \Item.id).indexed(by: byGroup)

        var id: Int
        var group: Int { id % 10 }
    }

    private let items = (0..<300).map(Item.init)

    /// Deletes the items in three batches, and returns the last zxid before that.
    private func loadAndDelete(in store: MetadataStore) async throws -> Int64 {
        try await Item.all.insert(contentsOf: items, into: store)
        let zxid = try store.openView().zxid
        while try await store.write({ try await Item.all.deleteAll(.all, limit: 100, in: $0) }) > 0 {
            try await store.create("/other-", mode: .persistentSequential)
        }
        return zxid
    }

    /// Writes 12 MiB of log, with snapshots that let the window advance.
    private func keepWriting(to store: MetadataStore, beside directory: String) async throws {
        for number in 0..<120 {
            try await store.put("/value", [UInt8](repeating: UInt8(number), count: 100_000))
            if number % 20 == 19 { _ = try await store.snapshot(to: directory + "/backup") }
        }
        // The store trims its history four times a second.
        let end = ContinuousClock.now + .milliseconds(700)
        while .now < end { try await store.put("/value", "") }
    }

    @Test("a program with an older record type restores whole records")
    func restoreKeepsUnknownMembers() async throws {
        struct Older: Codable { var id: Int, name: String }
        struct Newer: Codable, Equatable { var id: Int, name: String, plan: String? }
        let older = RecordCollection("/users", key: \Older.id)
            .indexed(by: RecordIndex("name", unique: true, key: \Older.name))
        let newer = RecordCollection("/users", key: \Newer.id)
            .indexed(by: RecordIndex("name", unique: true, key: \Newer.name))
        let users = [
            Newer(id: 0, name: "deleted", plan: "yearly"), Newer(id: 1, name: "changed", plan: "monthly"),
            Newer(id: 2, name: "extended", plan: nil), Newer(id: 3, name: "taken", plan: nil),
        ]
        let present = [Newer(id: 3, name: "renamed", plan: "trial"), Newer(id: 4, name: "taken", plan: nil)]
        try await withScratchDirectory { directory in
            let store = try await MetadataStore.open(directory)
            try await newer.insert(contentsOf: users, into: store)
            let zxid = try store.openView().zxid
            try await store.write { transaction in
                try await newer.delete(0, in: transaction)
                try await newer.put(Newer(id: 1, name: "wrong", plan: "wrong"), in: transaction)
                try await newer.put(Newer(id: 2, name: "extended", plan: "wrong"), in: transaction)
                for user in present { try await newer.put(user, in: transaction) }
            }
            let past = try await store.history.openView(at: .zxid(zxid))
            let refusals = try await store.write { transaction in
                var refusals: [AviaryError.Code] = []
                for id in 0...4 {
                    do {
                        try await older.restore(id, from: past, in: transaction)
                    } catch let error as AviaryError {
                        refusals.append(error.code)
                    }
                }
                return refusals
            }
            #expect(refusals == [.nodeExists, .noNode])
            #expect(try await store.read { try await newer.records(in: $0) } == users.prefix(3) + present)
            #expect(try await newer.verify(in: store).problems.isEmpty)
            try await store.close()
        }
    }

    @Test("a restore refuses a record only if the program cannot decode it, or may misread its index keys")
    func restoreRefusesUnreadableRecords() async throws {
        struct Stored: Codable, Equatable { var id: Int, plan: String?, name: String? }
        struct Lenient: Codable {
            let id: Int
            let plan: String?
            let name: String

            init(from decoder: any Decoder) throws {
                let members = try decoder.container(keyedBy: CodingKeys.self)
                id = try members.decode(Int.self, forKey: .id)
                plan =
                    ["paid": "paid", "trial": "other"][try members.decodeIfPresent(String.self, forKey: .plan) ?? ""]
                name = try String(members.decode(String.self, forKey: .name).prefix(3))
            }
        }
        let stored = RecordCollection("/users", key: \Stored.id).indexed(by: RecordIndex("plan", key: \Stored.plan))
        let lenient = RecordCollection("/users", key: \Lenient.id).indexed(by: RecordIndex("plan", key: \Lenient.plan))
            .skippingUnreadable { _, _ in }
        let records = [
            Stored(id: 0, plan: "paid", name: "shortened"), Stored(id: 1, plan: nil, name: "a"),
            Stored(id: 2, plan: "trial", name: "b"), Stored(id: 3, plan: "dropped", name: "c"),
            Stored(id: 4, plan: "paid", name: nil),
        ]
        try await Deployment.withStore { store in
            try await stored.insert(contentsOf: records, into: store)
            let past = try store.openView()
            func restore(_ id: Int) async throws {
                try await store.write { try await lenient.restore(id, from: past, in: $0) }
            }
            try await store.write { try await stored.deleteAll(.all, in: $0) }
            for id in [0, 1] { try await restore(id) }
            for id in [2, 3] {
                await expectError(.newerVersion, saying: "replaces one of its values") { try await restore(id) }
            }
            await #expect(throws: DecodingError.self) { try await restore(4) }
            #expect(try await store.read { try await stored.records(in: $0) } == Array(records.prefix(2)))
            #expect(try await stored.verify(in: store).problems.isEmpty)
        }
    }

    enum IndexDoubt: CaseIterable { case none, olderVersion, repairMark, severalKeys }

    @Test("only a current and intact index with one key per record confirms a key", arguments: IndexDoubt.allCases)
    func restoreDistrustsIndexes(doubt: IndexDoubt) async throws {
        struct Stored: Codable { var id: Int, plan: String }
        struct Lenient: Codable {
            let id: Int
            let plan: String

            init(from decoder: any Decoder) throws {
                let members = try decoder.container(keyedBy: CodingKeys.self)
                id = try members.decode(Int.self, forKey: .id)
                plan = try members.decode(String.self, forKey: .plan) == "paid" ? "paid" : "other"
            }
        }
        let stored = RecordCollection("/users", key: \Stored.id)
            .indexed(by: RecordIndex("plan", key: { (_: Stored) in "other" }))
        let index: RecordIndex<Lenient, String> =
            doubt == .severalKeys ? RecordIndex("plan", keys: { [$0.plan] }) : RecordIndex("plan", key: \.plan)
        let lenient = RecordCollection("/users", key: \Lenient.id)
            .indexed(by: index.version(doubt == .olderVersion ? 2 : 1))
        try await Deployment.withStore { store in
            try await stored.insert(contentsOf: [Stored(id: 0, plan: "trial")], into: store)
            if doubt == .repairMark { try await store.put("/users/needs-repair", "") }
            let past = try store.openView()
            try await store.write { try await stored.deleteAll(.all, in: $0) }
            _ = try await lenient.migrate(in: store)
            func restore() async throws { try await store.write { try await lenient.restore(0, from: past, in: $0) } }
            if doubt == .none {
                try await restore()
            } else {
                await expectError(.newerVersion, saying: "replaces one of its values") { try await restore() }
            }
            #expect(try await store.read { try await lenient.count(in: $0) } == (doubt == .none ? 1 : 0))
        }
    }

    @Test("a past view is an ordinary reader, and the history names the mistake")
    func views() async throws {
        try await withScratchDirectory { directory in
            let store = try await MetadataStore.open(directory + "/data")
            let zxid = try await loadAndDelete(in: store)
            try await keepWriting(to: store, beside: directory)
            let deletes = try await store.history.transactions(under: Item.all.recordsPath) { !$0.deleted.isEmpty }
            #expect(deletes.map(\.deleted.count) == [100, 100, 100] && deletes[0].zxid == zxid + 1)
            #expect(try await store.history.transactions(limit: 2).map(\.changed) == [["/value"], ["/value"]])
            let past = try await store.history.openView(at: .before(deletes[0]))
            #expect(past.zxid == zxid)
            #expect(try await Item.all.records(in: past) == items)
            #expect(try await Item.all.count(.equal(to: 3), by: Item.byGroup, in: past) == 30)
            #expect(try await Item.all.scan(in: past).reduce(into: []) { $0.append($1.record) } == items)
            #expect(
                try await store.history.openView(at: .time(deletes[2].time)).exists(Item.all.recordsPath)?.childCount
                    == 0)
            #expect(try await store.history.openView(at: .time(.now)).zxid == store.openView().zxid)
            await expectError(.directoryNotUsable, saying: "history begins") {
                try await store.history.openView(at: .time(.now - 86_400))
            }
            let backup = StoreHistory(directory + "/backup")
            #expect(try await backup.openView().get("/value").data?.first == 119)
            await expectError(.directoryNotUsable, saying: ".latest") { try await backup.openView(at: .zxid(1)) }
            try await store.close()
            // A view holds no lock.
            let ofClosed = try await StoreHistory(directory + "/data").openView(at: .zxid(zxid))
            try await MetadataStore.open(directory + "/data").close()
            #expect(try await Item.all.find(7, in: ofClosed) == items[7])
        }
    }

    @Test("a replica reads its past")
    func replica() async throws {
        try await StoreCluster.run { _, stores in
            let zxid = try await loadAndDelete(in: stores[1])
            #expect(try await Item.all.records(in: stores[1].history.openView(at: .zxid(zxid))) == items)
            #expect(try await Item.all.count(in: stores[1].history.openView()) == 0)
        }
    }

    @Test("only a mass deletion outlasts the budget, also across a restart", arguments: [false, true])
    func budget(deletes: Bool) async throws {
        try await withScratchDirectory { directory in
            var options = StoreOptions()
            options.recoveryWindowByteCount = 1 << 20
            options.snapshotCountKept = 1
            var store = try await MetadataStore.open(directory + "/data", options: options)
            try await store.create("/early")
            let zxid = deletes ? try await loadAndDelete(in: store) : try store.openView().zxid
            try await store.close()
            store = try await MetadataStore.open(directory + "/data")
            for _ in 0..<2 { try await keepWriting(to: store, beside: directory) }
            let past = try? await store.history.openView(at: .zxid(zxid))
            #expect((past != nil) == deletes)
            try await store.close()
        }
    }

    @Test("an open that states no retention keeps that of the directory")
    func retention() async throws {
        try await withScratchDirectory { directory in
            var options = StoreOptions()
            options.recoveryWindowSeconds = 86_400
            options.feedRetentionSeconds = 600
            let service = try await MetadataStore.open(directory, options: options)
            let position = try service.openView().position
            try await service.create("/fed")
            try await service.close()
            options = StoreOptions()
            options.snapshotCountKept = 5
            let script = try await MetadataStore.open(directory, options: options)
            var feed = script.changes(under: "/", after: position).makeAsyncIterator()
            #expect(try await feed.next()?.changes.first?.path == "/fed")
            try await script.close()
            let text = try String(contentsOfFile: directory + "/retention", encoding: .utf8)
            #expect(text.contains("window-ms 86400000\nsnapshots 5\nfeed-ms 600000\n"))
            try text.replacing("864", with: "164").write(
                toFile: directory + "/retention", atomically: false, encoding: .utf8)
            await expectError(.damaged, saying: "delete the file") { try await MetadataStore.open(directory) }
        }
    }

    @Test("a leftover copy of the log does not pass for the whole history")
    func leftoverLog() async throws {
        try await withScratchDirectory { directory in
            var options = StoreOptions()
            func write(_ path: String) async throws {
                let store = try await MetadataStore.open(directory + "/data", options: options)
                try await store.create(path)
                try await store.close()
            }
            try await write("/old")
            try FileManager.default.copyItem(atPath: directory + "/data/log", toPath: directory + "/log")
            options.logDirectory = directory + "/log"
            try await write("/new")
            await expectError(.damaged, saying: "had been synced") {
                try await StoreHistory(directory + "/data").transactions(under: "/new")
            }
            let history = StoreHistory(directory + "/data", logDirectory: options.logDirectory)
            #expect(try await history.transactions(under: "/new").count == 1)
        }
    }

    @Test("the history of a busy store is never reported as corrupt")
    func busy() async throws {
        try await withScratchDirectory { directory in
            var options = StoreOptions()
            options.recoveryWindowSeconds = 0
            let store = try await MetadataStore.open(directory, options: options)
            try await store.create("/value")
            let writer = Task { while true { try await store.set("/value", [UInt8](repeating: 1, count: 20_000)) } }
            for _ in 0..<20 {
                let zxid = try store.openView().zxid
                #expect(try await store.history.openView().zxid >= zxid)
            }
            writer.cancel()
            _ = await writer.result
            try await store.close()
        }
    }
}
