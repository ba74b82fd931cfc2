import Aviary
import AviaryClient
import CoreTypes
import Glibc
import Testing

@Suite("Reads of views and transactions", .serialized, .timeLimit(.minutes(5)))
struct ZnodeReaderTests {
    @Test(
        "all listings have the order of bytes, and keep to their bounds", arguments: [Deployment.standalone, .remote])
    func order(deployment: Deployment) async throws {
        var random = SplitMix64(seed: 68)
        func draw(_ count: Int) -> Int { Int(random.next() % UInt64(count)) }
        func name() -> String {
            let letters = ["!", "a", "e\u{301}", "z", "\u{FB01}", "0"]
            return String(repeating: "m", count: [0, 484, 486, 500, 600, 600][draw(6)])
                + (0...draw(5)).map { _ in letters[draw(6)] }.joined()
        }
        func precedes(_ left: String, _ right: String) -> Bool { strcmp(left, right) < 0 }
        let names = Set((0..<1_300).map { _ in name() }).sorted(by: precedes)
        try await deployment.run { store, _ in
            try await store.create("/d")
            try await store.transaction { for name in names { $0.create("/d/" + name) } }
            let view = try await store.openView()
            #expect(try await view.walk("/d").dropFirst().reduce(into: []) { $0.append($1.name) } == names)
            if let client = store as? ZooKeeperClient {
                #expect(try await client.childPages(of: "/d").reduce([], +) == names)
            }
            for _ in 0..<20 {
                let (after, before) = (draw(4) == 0 ? nil : name(), draw(3) == 0 ? nil : name())
                let (limit, descending, own) = (1 + draw(draw(2) == 0 ? 5 : 700), draw(2) == 0, name() + "+")
                func select(_ names: [String]) -> [String] {
                    let range = names.filter { precedes(after ?? "", $0) && precedes($0, before ?? "\u{FFFF}") }
                    return Array((descending ? range.reversed() : range).prefix(limit))
                }
                func list(_ reader: some ZnodeReader) async throws -> [String] {
                    try await reader.childNames(
                        of: "/d", after: after, before: before, limit: limit, descending: descending)
                }
                #expect(try await list(view) == select(names))
                try await store.write(TransactionOptions(retryLimit: 0)) { transaction in
                    try await transaction.create("/d/" + own)
                    #expect(try await list(transaction) == select((names + [own]).sorted(by: precedes)))
                    try await transaction.delete("/d/" + own)
                }
                #expect(try await store.childNames(of: "/d", limit: limit) == Array(names.prefix(limit)))
                guard let page = try (store as? MetadataStore)?.children(of: "/d", after: after, limit: limit) else {
                    continue
                }
                let rest = names.filter { precedes(after ?? "", $0) }
                #expect(page.names == Array(rest.prefix(limit)) && page.isLast == (rest.count <= limit))
            }
        }
    }

    @Test("a range conflicts only with changes inside it", arguments: Deployment.allCases)
    func rangeConflicts(deployment: Deployment) async throws {
        try await deployment.run { store, other in
            for name in ["b", "d", "f"] { try await store.put("/q/" + name, name) }
            for (name, expected) in [("a", 1), ("e", 1), ("f", 1), ("d", 2), ("c", 2)] {
                let attempts = Count()
                try await store.write { transaction in
                    attempts.add()
                    let values = try await transaction.childValues(of: "/q", after: "a", limit: 2)
                    try await transaction.put("/seen", values.compactMap(\.text).joined())
                    if attempts.value == 1 {
                        try await elsewhere { try await other.put("/q/" + name, name.uppercased()) }
                    }
                }
                #expect(attempts.value == expected)
            }
            #expect(try await store.get("/seen").text == "bC")
        }
    }

    @Test("transactions see committed Stats, delete subtrees, and return their zxids", arguments: Deployment.allCases)
    func statsAndZxids(deployment: Deployment) async throws {
        try await deployment.run { store, other in
            for path in ["/t/a/b", "/t/c"] { try await store.put(path, "") }
            try await inParallel(20) { number in
                let writer = number < 15 ? store : other
                let (path, zxid) = try await writer.writeReturningZxid { transaction in
                    try await transaction.set("/t", "")
                    return try await transaction.create("/t/a/\(transaction.stat("/t")?.version ?? -1)")
                }
                #expect(try await writer.get(path).stat.createdZxid == zxid)
            }
            let counts = try await store.write { try await [$0.deleteTree("/t"), $0.deleteTree("/t")] }
            let left = try await store.read { try await $0.find("/t") }
            #expect(counts == [24, 0] && left == nil)
        }
    }

    @Test(
        "a client's commits share syncs, and only concurrent closures overlap",
        arguments: [TransactionOptions.patient, .concurrent])
    func sharedSyncs(options: TransactionOptions) async throws {
        try await Deployment.withStore(changing: { $0.clientPort = 0 }) { store in
            // On a loaded machine, a single closure can outlast the usual hold.
            var settings = ZooKeeperClient.Options()
            settings.commitHoldMilliseconds = 2_000
            let client = try await ZooKeeperClient.connect("127.0.0.1:\(store.clientPort ?? 0)", options: settings)
            let (begun, ended, overlaps) = (Count(), Count(), Count())
            for number in 0..<64 { try await store.put("/\(number)", "0") }
            let before = try await store.status()
            try await inParallel(64) { number in
                for _ in 0..<10 {
                    try await client.write(options) { transaction in
                        if begun.value > ended.value { overlaps.add() }
                        begun.add()
                        try await transaction.set(
                            "/\(number)", "\(transaction.get("/\(number)").decoded(Int.self) + 1)")
                        ended.add()
                    }
                }
            }
            try await client.sync()
            let after = try await store.status()
            #expect(after.syncCount - before.syncCount < 320 && (overlaps.value > 0) == (options == .concurrent))
            #expect(try store.get("/63").text == "10" && begun.value == 640)
        }
    }

    @Test("the status counts attempts, conflicts and open views")
    func metrics() async throws {
        try await Deployment.withStore { store in
            try await store.write { transaction in
                #expect(try await store.status().openViewCount == 1)
                if try await !transaction.exists("/a") { try await elsewhere { try await store.create("/a") } }
                try await transaction.create("/b")
            }
            let status = try await store.status()
            #expect(
                [status.transactionAttemptCount, status.transactionConflictCount, status.openViewCount] == [2, 1, 0])
        }
    }
}
