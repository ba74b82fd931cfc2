import Aviary
import Testing

/// An application's own conformance, with exactly the requirements of version 0.2. Never add a member to it.
private final class ForwardingStore<Base: CoordinationStore>: CoordinationStore {
    let base: Base

    init(_ base: Base) { self.base = base }

    var readsMayBeOld: Bool { base.readsMayBeOld }
    func get(_ path: String) async throws(AviaryError) -> Znode { try await base.get(path) }
    func exists(_ path: String) async throws(AviaryError) -> NodeStat? { try await base.exists(path) }
    func childNames(of path: String, limit: Int) async throws(AviaryError) -> [String] {
        try await base.childNames(of: path, limit: limit)
    }
    func access(of path: String) async throws(AviaryError) -> [AccessRule] { try await base.access(of: path) }
    func sync() async throws(AviaryError) { try await base.sync() }
    func watch(_ path: String, _ scope: WatchScope) async throws(AviaryError) -> ZnodeEvents {
        try await base.watch(path, scope)
    }
    func create(_ path: String, _ data: [UInt8]?, mode: NodeMode, access: [AccessRule]) async throws(AviaryError) -> (
        path: String, stat: NodeStat
    ) { try await base.create(path, data, mode: mode, access: access) }
    func set(_ path: String, _ data: [UInt8]?, version: Int32?) async throws(AviaryError) -> NodeStat {
        try await base.set(path, data, version: version)
    }
    func delete(_ path: String, version: Int32?) async throws(AviaryError) {
        try await base.delete(path, version: version)
    }
    func setAccess(_ path: String, _ access: [AccessRule], version: Int32?) async throws(AviaryError) -> NodeStat {
        try await base.setAccess(path, access, version: version)
    }
    func commit(_ transaction: Transaction) async throws(AviaryError) -> [Transaction.Outcome] {
        try await base.commit(transaction)
    }
    func openSession(timeoutMilliseconds: Int) async throws(AviaryError) -> Base.OpenedSession {
        try await base.openSession(timeoutMilliseconds: timeoutMilliseconds)
    }
    func close() async throws(AviaryError) { try await base.close() }
}

@Test("a conformance to CoordinationStore that was written for 0.2 still works")
func releasedConformance() async throws {
    let store = ForwardingStore(try await MetadataStore.inMemory())
    try await store.put("/a/b", "value")
    #expect(try await store.get("/a/b", .linearizable).text == "value")
    try await store.close()
}
