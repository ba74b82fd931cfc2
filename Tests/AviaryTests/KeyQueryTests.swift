import CoreTypes
import Foundation
import ReplicaEngine
import Testing
import ZooKeeperWire

@testable import Aviary
@testable import AviaryCommon

@Suite("Queries of keys", .serialized, .timeLimit(.minutes(5)))
struct KeyQueryTests {
    private let names = RecordCollection("/names") { (name: String) in name }

    @Test("a listing by delimiter needs only keys", arguments: Deployment.allCases)
    func listing(deployment: Deployment) async throws {
        try await deployment.run { store, _ in
            try await names.insert(contentsOf: ["a", "p/1", "p/d/1", "p/d/2", "p/e", "q"], into: store)
            try await store.set("/names/records/q", "not JSON")
            func check(in reader: some ZnodeReader) async throws {
                let folder = KeyRange<String>.starting(with: "p/")
                #expect(
                    try await names.keys(folder.clamped(to: KeyRange(after: "p/1")), limit: 1, in: reader) == ["p/d/1"])
                #expect(try await names.keys(folder.clamped(to: KeyRange(from: "p/d0")), in: reader) == ["p/e"])
                #expect(try await names.keys(folder.clamped(to: KeyRange(from: "z")), in: reader) == [])
                #expect(try await names.keys(limit: 2, descending: true, in: reader) == ["q", "p/e"])
                #expect(try await [names.contains("q", in: reader), names.contains("p", in: reader)] == [true, false])
            }
            try await store.read { try await check(in: $0) }
            try await store.write { try await check(in: $0) }
        }
    }

    @Test("every key type decodes its own encoding, and no other")
    func decoding() {
        func check<Key: DecodableKey & Equatable>(_ keys: Key...) {
            for key in keys { #expect(Key(encodedKey: key.encodedKey) == key) }
            #expect(Key(encodedKey: EncodedKey(name: "a0%")) == nil)
        }
        check(Int.min, -10, -1, 0, 42, .max)
        check(UInt64.max)
        check("", ".", "..", "a/.~~b", "$%#", "鳥 かご", "./")
        check(true, false)
        check(-1.5, 0, Double.infinity)
        check(Data(), Data([0, 10, 255]))
        check(UUID())
        check(Date.now)
        let parts = KeyTuple<String, Int, Bool>(encodedKey: KeyTuple("a#b", -7, true).encodedKey)?.parts
        #expect(parts?.0 == "a#b" && parts?.1 == -7 && parts?.2 == true)
        #expect(Int8(encodedKey: 300.encodedKey) == nil && KeyTuple<Int, Int>(encodedKey: 1.encodedKey) == nil)
    }

    @Test("long keys are listed in order, in views of any age", arguments: [Deployment.standalone, .remote])
    func longKeys(deployment: Deployment) async throws {
        var random = SplitMix64(seed: 105)
        let prefixes = [
            "a", String(repeating: "鳥", count: 60), String(repeating: "x", count: 484),
            String(repeating: "鳥", count: 330),
        ]
        func key() -> String { prefixes[Int(random.next() % 4)] + "\(random.next() % 900)" }
        var options = StoreOptions()
        options.viewLifetimeMilliseconds = 3_600_000
        try await deployment.run(options: options) { store, _ in
            var model: Set<String> = []
            var views: [(view: ReadView, keys: [String])] = []
            for round in 0..<12 {
                let added = Set((0..<(round == 0 ? 2_000 : 60)).map { _ in key() })
                let removed = (0..<60).map { _ in key() }
                for batch in stride(from: 0, to: added.count, by: 100).map({ added.dropFirst($0).prefix(100) }) {
                    try await store.write { for name in batch { try await names.put(name, in: $0) } }
                }
                try await store.write { for name in removed { try await names.delete(name, in: $0) } }
                model = model.union(added).subtracting(removed)
                // These keys are normalized, so strings compare as their bytes do.
                views = views.suffix(2) + [(try await store.openView(), model.sorted())]
                // The first listings come after rows have changed under open views.
                for (view, all) in views where round >= 2 {
                    let low = key()
                    let high = key()
                    let isDescending = random.next() % 2 == 0
                    let limit = [1, 10, 700][round % 3]
                    let inRange = all.filter { low < $0 && $0 <= high }
                    let range = KeyRange(after: low, through: high)
                    let expected = Array((isDescending ? inRange.reversed() : inRange).prefix(limit))
                    #expect(
                        try await names.records(range, limit: limit, descending: isDescending, in: view) == expected)
                    #expect(try await names.count(range, in: view) == inRange.count)
                    if round % 4 == 2 {
                        #expect(
                            try await names.keys(descending: isDescending, in: view)
                                == (isDescending ? all.reversed() : all))
                    }
                }
            }
        }
    }

    @Test("a page of long keys reads only its own rows")
    func cost() async throws {
        try await Deployment.withStore { store in
            let prefix = String(repeating: "鳥", count: 330)
            try await names.insert(contentsOf: (1_000..<2_500).map { prefix + "\($0)" }, into: store)
            let view = LocalView(store.tree.withLock { store.openView(in: &$0) }, of: store.tree)
            func rowAndPageCount(after: Int) throws -> Int {
                var scan = ChildScan(ChildRange(after: (prefix + "\(after)").encodedKey.bytes, limit: 10))
                var count = 0
                while let next = scan.next {
                    let page = try view.children(of: Array(names.recordsPath.utf8), in: next)
                    count += 1 + page.children.count
                    scan.add(page)
                }
                return count
            }
            #expect(try rowAndPageCount(after: 1_200) <= 14)
            try await names.insert(prefix + "2000b", into: store)
            #expect(try rowAndPageCount(after: 2_000) == 11)
        }
    }
}
