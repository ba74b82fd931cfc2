import Aviary
import FoundationEssentials

/// Changes a collection at random while one of its indexes is dropped and rebuilt. The variable SEED selects the changes.
///
/// Each transaction also logs its calls and their results. Replaying that log in zxid order on a dictionary must give the
/// same results, the same records, and the same indexes.
struct RecordStress: Sendable {
    struct Item: Codable, Equatable {
        var id: Int
        var tag: Int?
        var color: Int
    }

    private struct Call: Codable {
        enum Kind: Codable, CaseIterable { case insert, put, delete, list }

        var kind: Kind
        var item: Item
        var result: [Int] = []
    }

    private struct Difference: Error { let subject: String }

    private struct Generator {
        var state: UInt64

        mutating func draw(_ count: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int(state >> 33) % count
        }

        mutating func call() -> Call {
            Call(
                kind: Call.Kind.allCases[draw(4)],
                item: Item(id: draw(400) - 200, tag: draw(3) == 0 ? nil : draw(300), color: draw(5)))
        }
    }

    let store: any TransactionalStore
    let journal: Journal
    let journalPath: String
    let name: String

    /// Records that are inserted without a closure, and that only the journal logs.
    private static let unloggedIDs = 1_000...
    private static let byTag = RecordIndex("tag", unique: true, key: \Item.tag)
    private static let byColor = RecordIndex("color", key: \Item.color)
    static let items = RecordCollection("/items", key: \Item.id).indexed(by: byTag).indexed(by: byColor)

    func run() async throws {
        var round = 0
        while !Task.isCancelled {
            round += 1
            do {
                try await run(round: round)
            } catch AviaryError.Code.outcomeUnknown, AviaryError.Code.sessionExpired, AviaryError.Code.viewExpired {}
        }
    }

    private func run(round: Int) async throws {
        // A build of this many records takes several transactions.
        if try await store.exists("/log") == nil {
            try await commit(
                (-200..<100).map { Call(kind: .put, item: Item(id: $0, color: 0)) }, as: "\(name)-\(round)", .init())
        }
        try await withThrowingDiscardingTaskGroup { group in
            group.addTask { try await verify() }
            group.addTask { try await verifyPast() }
            for task in 0..<4 {
                group.addTask { try await change(as: "\(name)-\(round)-\(task)", task < 3 ? .init() : .concurrent) }
            }
            guard name.hasPrefix("p1.") else { return }
            // The first round resumes whatever the kill has interrupted.
            if round > 1 { try await Self.items.dropIndex(named: "color", in: store) }
            try await Self.items.buildIndexes(in: store)
            try await verify()
            if round > 1 { journal.write("rebuilt \(name)") }
        }
    }

    private func change(as writer: String, _ options: TransactionOptions) async throws {
        let seed = (ProcessInfo.processInfo.environment["SEED"] ?? "") + writer
        var generator = Generator(state: seed.utf8.reduce(0) { $0 &* 131 &+ UInt64($1) })
        for number in 0..<10 {
            try await commit((0...generator.draw(4)).map { _ in generator.call() }, as: "\(writer)-\(number)", options)
            guard number.isMultiple(of: 3) else { continue }
            let id = Self.unloggedIDs.lowerBound + (generator.draw(1 << 30) << 20) + generator.draw(1 << 20)
            try await Self.items.insert(Item(id: id, color: id % 5), into: store)
            journal.write("inserted \(id)")
        }
    }

    private func commit(_ calls: [Call], as id: String, _ options: TransactionOptions) async throws {
        try await store.write(options) { transaction in
            var calls = calls
            for index in calls.indices { calls[index].result = try await Self.perform(calls[index], in: transaction) }
            try await transaction.put("/log/\(id)", json: calls)
        }
        journal.write("committed \(id)")
    }

    private static func perform(_ call: Call, in transaction: WriteTransaction) async throws -> [Int] {
        do {
            switch call.kind {
            case .insert: try await items.insert(call.item, in: transaction)
            case .put: try await items.put(call.item, in: transaction)
            case .delete: guard try await items.delete(call.item.id, in: transaction) else { return [] }
            case .list:
                return try await items.records(KeyRange(from: call.item.tag), by: byTag, limit: 4, in: transaction).map(
                    \.id)
            }
            return [call.item.id]
        } catch AviaryError.Code.nodeExists {
            return []
        }
    }

    private static func perform(_ call: Call, on model: inout [Int: Item]) -> [Int] {
        let item = call.item
        switch call.kind {
        case .insert, .put:
            let isTaken = item.tag != nil && model.values.contains { $0.tag == item.tag && $0.id != item.id }
            guard !isTaken, call.kind == .put || model[item.id] == nil else { return [] }
            model[item.id] = item
        case .delete: guard model.removeValue(forKey: item.id) != nil else { return [] }
        case .list: return tagged(model, from: item.tag ?? 0).prefix(4).map(\.id)
        }
        return [item.id]
    }

    private static func tagged(_ model: [Int: Item], from tag: Int) -> [Item] {
        model.values.filter { $0.tag ?? -1 >= tag }.sorted { $0.tag ?? 0 < $1.tag ?? 0 }
    }

    private func check(_ isSame: Bool, _ subject: String) throws { if !isSame { throw Difference(subject: subject) } }

    /// Compares the state after an earlier transaction with the model of the log up to it.
    private func verifyPast() async throws {
        guard let store = store as? MetadataStore else { return }
        let log = try await store.read(.linearizable) { try await $0.children(of: "/log") }
            .sorted { $0.znode.stat.createdZxid < $1.znode.stat.createdZxid }
        let earlier = log.prefix(max(log.count - 7, 1))
        guard let zxid = earlier.last?.znode.stat.createdZxid else { return }
        var model: [Int: Item] = [:]
        for call in try earlier.flatMap({ try $0.znode.decoded([Call].self) }) { _ = Self.perform(call, on: &model) }
        let past: ReadView
        do throws(AviaryError) {
            past = try await store.history.openView(at: .zxid(zxid))
        } catch {
            // A replica that has caught up from a snapshot has a gap in its history.
            guard store.readsMayBeStale, error.code == .directoryNotUsable else { throw error }
            return
        }
        let logged = KeyRange(before: Self.unloggedIDs.lowerBound)
        try check(await Self.items.records(logged, in: past) == model.values.sorted { $0.id < $1.id }, "past records")
        try check(await Self.items.records(by: Self.byTag, in: past) == Self.tagged(model, from: 0), "past index")
        journal.write("past \(zxid)")
    }

    private func verify() async throws {
        let lines = try String(contentsOfFile: journalPath, encoding: .utf8).split(separator: "\n").dropLast()
        let acknowledged = lines.filter { $0.hasPrefix("committed ") }.map { String($0.dropFirst(10)) }
        try await store.read(.linearizable) { view in
            let log = try await view.children(of: "/log").sorted {
                $0.znode.stat.createdZxid < $1.znode.stat.createdZxid
            }
            try check(Set(log.map(\.name)).isSuperset(of: acknowledged), "acknowledged transactions")
            var model: [Int: Item] = [:]
            for entry in log {
                for call in try entry.znode.decoded([Call].self) {
                    try check(Self.perform(call, on: &model) == call.result, entry.path)
                }
            }
            let inserted = lines.filter { $0.hasPrefix("inserted ") }.compactMap { Int($0.dropFirst(9)) }
            let found = try await Self.items.records(KeyRange(from: Self.unloggedIDs.lowerBound), in: view).map(\.id)
            for id in inserted + found { model[id] = Item(id: id, color: id % 5) }
            let sorted = model.values.sorted { $0.id < $1.id }
            try check(await Self.items.records(in: view) == sorted, "records")
            try check(await Self.items.records(by: Self.byTag, in: view) == Self.tagged(model, from: 0), "unique index")
            let catalog = try await view.get("/items/indexes").text ?? ""
            if catalog.hasPrefix("color multiple ready") {
                try check(
                    await Self.items.records(by: Self.byColor, in: view) == sorted.sorted { $0.color < $1.color },
                    "index")
            } else if catalog.hasPrefix("color multiple building") {
                let valid = Set(sorted.map { KeyTuple($0.color, $0.id).encodedKey.name })
                try check(valid.isSuperset(of: await view.childNames(of: "/items/indexes/color")), "partial index")
            }
        }
    }
}
