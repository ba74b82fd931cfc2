import AviaryClient
import CoreTypes
import ReplicaEngine
import Testing
import ZnodeTree

@testable import Aviary

@Suite("Read views", .serialized, .timeLimit(.minutes(5)))
struct ReadViewTests {
    @Test("overlapping views match the ordinary reads made when they opened, across checkpoints", arguments: 1...2)
    func randomHistory(seed: UInt64) async throws {
        let long = String(repeating: "c", count: 600)
        let names = ["a", "b", long + "1", long + "2", "d"]
        var random = SplitMix64(seed: seed)
        func draw(_ count: Int) -> Int { Int(random.next() % UInt64(count)) }
        try await Deployment.withStore(changing: { $0.checkpointByteCount = 60_000 }) { store in
            func contents(_ path: String) throws -> [(path: String, znode: AviaryCommon.Znode, names: [String])] {
                let names = try store.children(of: path).names
                return try [(path, store.get(path), names)] + names.flatMap { try contents("\(path)/\($0)") }
            }
            try await store.create("/t")
            var views = [(try store.openView(), try contents("/t"))]
            for step in 0..<900 {
                let path = (0...draw(2)).reduce("/t") { path, _ in "\(path)/\(names[draw(5)])" }
                let data = draw(9) == 0 ? nil : [UInt8](repeating: UInt8(draw(256)), count: [0, 9, 9, 9_000][draw(4)])
                switch draw(8) {
                case 0, 1: try await store.deleteTree(path)
                case 2: _ = try? await store.transaction { for _ in 0..<2 { $0.create(path, data) } }
                case 3: _ = try? await store.setACL(path, [.open])
                default: try await store.put(path, data)
                }
                guard step.isMultiple(of: 10) else { continue }
                views.append((try store.openView(), try contents("/t")))
                guard views.count > 5 else { continue }
                let (view, expected) = views.remove(at: draw(views.count))
                let walked = try await view.walk("/t").reduce(into: []) { $0.append($1) }
                #expect(walked.map(\.path) == expected.map(\.path) && walked.map(\.znode) == expected.map(\.znode))
                for (path, znode, names) in expected {
                    #expect(try await view.get(path) == znode)
                    #expect(try await view.childNames(of: path, descending: true) == names.reversed())
                    let range = try await view.childNames(of: path, before: names.last, limit: 2, descending: true)
                    #expect(range == names.dropLast().suffix(2).reversed())
                }
            }
            #expect(try await store.status().checkpointCount > 0)
        }
    }

    @Test("ranges span pages and ignore later changes", arguments: Deployment.allCases)
    func ranges(deployment: Deployment) async throws {
        try await deployment.run { store, other in
            let names = (1_000..<2_200).map { "\($0)" }
            try await other.create("/r")
            try await other.transaction { for name in names { $0.create("/r/\(name)", Array(name.utf8)) } }
            let escaped = try await store.read(.linearizable) { view in
                try await store.transaction { transaction in
                    for name in names.dropFirst(100) {
                        transaction.delete("/r/\(name)")
                        transaction.create("/r/z\(name)")
                    }
                }
                #expect(try await view.exists("/r")?.childrenZxid == view.zxid)
                #expect(try await view.exists("/r/z2000") == nil)
                #expect(try await view.childNames(of: "/r") == names)
                #expect(try await view.childNames(of: "/r", limit: 1, descending: true) == ["2199"])
                let part = try await view.children(of: "/r", after: "1098", before: "1101")
                #expect(part.map(\.name) == ["1099", "1100"] && part.map(\.znode.text) == ["1099", "1100"])
                #expect(try await view.walk("/r").reduce(0) { count, _ in count + 1 } == 1_201)
                await expectError(.noNode) { try await view.childNames(of: "/none") }
                await expectError(.badArguments) { try await view.childNames(of: "/r", limit: 0) }
                await expectError(.badArguments) { try await view.get("r//") }
                return view
            }
            await expectError(.viewExpired) { try await escaped.get("/r") }
        }
    }

    @Test(
        "the oldest view expires at the memory limit, and any view at the time limit",
        arguments: [Deployment.standalone, .remote])
    func limits(deployment: Deployment) async throws {
        var options = StoreOptions()
        options.viewByteCountMax = 1 << 20
        try await deployment.run(options: options) { store, _ in
            let data = [UInt8](repeating: 1, count: 600_000)
            try await store.create("/large", data)
            let old = try await store.openView()
            try await store.set("/large", data)
            let new = try await store.openView()
            try await store.set("/large", [])
            await expectError(.viewExpired, saying: "viewByteCountMax") { try await old.get("/") }
            #expect(try await new.get("/large").data == data)
            new.close()
            await expectError(.viewExpired, saying: "it was closed;") { try await new.get("/") }
        }
        options.viewLifetimeMilliseconds = 1
        try await deployment.run(options: options) { store, _ in
            let view = try await store.openView()
            while (try? await view.get("/")) != nil { try await store.sync() }
            await expectError(.viewExpired, saying: "its lifetime") { try await view.get("/") }
        }
    }

    @Test("a client's views and transactions respect ACLs, and its views are limited in number")
    func access() async throws {
        try await Deployment.withStore(changing: { $0.clientPort = 0 }) { store in
            try await store.put("/p/open", "1")
            try await store.create("/p/secret", [1], access: [AccessRule(.all, scheme: "digest", identity: "a:b")])
            try await store.create("/fixed", access: [AccessRule(.read, scheme: "world", identity: "anyone")])
            let client = try await ZooKeeperClient.connect("127.0.0.1:\(try #require(store.clientPort))")
            await expectError(.notAuthorized) { try await client.write { try await $0.set("/fixed", "2") } }
            await expectError(.notAuthorized) { try await client.write { try? await $0.get("/p/secret") } }
            try await client.read { view in
                try await store.delete("/p/secret")
                await expectError(.notAuthorized) { try await view.get("/p/secret") }
                #expect(try await view.childNames(of: "/p") == ["open", "secret"])
                #expect(try await view.children(of: "/p").map(\.name) == ["open"])
            }
            var views: [ReadView] = []
            for _ in 0..<256 { views.append(try await client.openView()) }
            await expectError(.tooLarge) { try await client.openView() }
            views.removeLast()
            #expect(try await client.openView().zxid == views[0].zxid)
        }
    }

    @Test("an observation follows the znodes that it read", arguments: Deployment.allCases)
    func observation(deployment: Deployment) async throws {
        try await deployment.run { store, other in
            try await store.put("/a/pointer", "/a/one")
            try await store.put("/a/one/x", "1")
            var values = store.observe { view in
                try await view.children(of: view.get("/a/pointer").text ?? "").compactMap(\.znode.text)
            }.makeAsyncIterator()
            #expect(try await values.next() == ["1"])
            try await other.put("/b/two/y", "2")
            try await other.put("/a/one/x", "1")
            try await other.put("/a/pointer", "/b/two")
            #expect(try await values.next() == ["2"])
            try await other.put("/b/two/y", "3")
            #expect(try await values.next() == ["3"])
            try await other.delete("/a/pointer")
            await expectError(.noNode) { try await values.next() }
            #expect(try await values.next() == nil)
        }
    }

    @Test("closing the store ends its views and observations")
    func closing() async throws {
        let store = try await MetadataStore.inMemory()
        let view = try store.openView()
        var values = store.observe { try await $0.childNames(of: "/") }.makeAsyncIterator()
        #expect(try await values.next() == ["zookeeper"])
        try await store.close()
        #expect(try await values.next() == nil)
        await expectError(.closed) { try await view.get("/") }
        await expectError(.closed) { try await store.write { try await $0.exists("/") } }
    }

    @Test("an old view keeps the large images of newer views that closed, and frees them with its own")
    func largeImages() async throws {
        try await Deployment.withStore { store in
            let (paths, data) = ((0..<6).map { "/\($0)" }, [UInt8](repeating: 1, count: 900_000))
            for path in paths { try await store.create(path, data) }
            var views: [ReadView] = []
            for number in 0..<4 {
                views.append(try store.openView())
                try await store.put("/small", "\(number)")
            }
            for path in paths { try await store.set(path, []) }
            while let view = views.popLast() {
                for path in paths { #expect(try await view.get(path).data == data) }
                view.close()
            }
            let (byteCount, isRecording) = store.tree.withLock { ($0.views.byteCount, $0.views.isRecording) }
            #expect(byteCount == 0 && !isRecording)
        }
    }

    @Test(
        "a subtree watch reports a name that begins with a combining mark", arguments: [Deployment.standalone, .remote])
    func combiningMark(deployment: Deployment) async throws {
        try await deployment.run { store, other in
            try await store.create("/a")
            var events = try await store.watch("/a", .subtree).makeAsyncIterator()
            for path in ["/a/\u{301}x", "/a/b"] { try await other.create(path) }
            #expect(try await events.next()?.path == "/a/\u{301}x")
        }
    }
}
