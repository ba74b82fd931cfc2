import Aviary
import TestSupport
import Testing

@Suite("ACL-checked sessions", .timeLimit(.minutes(5)))
struct GuestSessionTests {
    private static let own = [AccessRule(.all, scheme: "user", identity: "billing")]

    @Test("every call is denied to an identity that the ACL omits, and allowed for one that it lists")
    func calls() async throws {
        try await withScratchDirectory { directory in
            let store = try await MetadataStore.open(directory)
            try await store.create("/a", [1], access: Self.own)
            let calls: [(GuestSession) async throws -> Void] = [
                { _ = try $0.get("/a") }, { _ = try $0.exists("/a") }, { _ = try $0.childNames(of: "/a", limit: 1) },
                { _ = try $0.acl(of: "/a") }, { try await $0.set("/a", [2]) }, { try await $0.create("/a/b") },
                { try await $0.delete("/a/b") }, { try await $0.setACL("/a", Self.own, version: nil) },
                { try await $0.transaction { $0.create("/a/c") } }, { try await $0.openSession().create("/a/d") },
                { try await ZnodeLock($0, "/a/lock").withLock { _ in } },
            ]
            let billing = try await store.openSession(for: [.init(scheme: "user", name: "billing")])
            let other = try await store.openSession(for: [.init(scheme: "sasl", name: "billing")])
            for (index, call) in calls.enumerated() {
                let error = await #expect(throws: AviaryError.self) { try await call(other) }
                #expect(error?.code == .notAuthorized, "call \(index)")
                try await call(billing)
            }
            await #expect(throws: AviaryError.self) {
                try await store.openSession(for: [.init(scheme: "super", name: "x")])
            }
            try await store.close()
        }
    }

    @Test("a session receives events only for znodes that it may read, until it ends")
    func events() async throws {
        try await withScratchDirectory { directory in
            let store = try await MetadataStore.open(directory)
            let guest = try await store.openSession(for: [.init(scheme: "ip", name: "10.0.0.7")])
            let events = try await guest.watch("/", .subtree)
            try await store.create("/hidden", [], access: Self.own)
            try await store.create("/near", [], access: [AccessRule(.read, scheme: "ip", identity: "10.0.0.0/8")])
            try await guest.close()
            try await store.create("/late")
            var paths: [String] = []
            for try await event in events { paths.append(event.path) }
            #expect(paths == ["/near"])
            #expect(throws: AviaryError.self) { try guest.get("/late") }
            try await store.close()
        }
    }
}
