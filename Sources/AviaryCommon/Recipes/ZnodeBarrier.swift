/// Holds programs up until somebody lets them go on.
public struct ZnodeBarrier: Sendable {
    private let store: any CoordinationStore
    private let path: String

    /// - Parameters:
    ///   - store: where the barrier is.
    ///   - path: of the znode that is there as long as the barrier is up.
    public init(_ store: some CoordinationStore, _ path: String) {
        self.store = store
        self.path = path
    }

    /// Puts the barrier up, if it is not.
    ///
    /// - Throws: as `CoordinationStore.create`.
    public func raise() async throws(AviaryError) { try await store.createIfMissing(path) }

    /// Lets everybody go on.
    ///
    /// - Throws: as `CoordinationStore.delete`.
    public func lift() async throws(AviaryError) {
        do throws(AviaryError) {
            try await store.delete(path, version: nil)
        } catch {
            if error.code != .noNode { throw error }
        }
    }

    /// Returns when the barrier is not up.
    ///
    /// - Throws: `AviaryError`: `timedOut` and `cancelled` as `CoordinationStore.withTimeout` says.
    public func wait() async throws(AviaryError) {
        while true {
            let events = try await store.watch(path, .nextChange)
            if try await store.exists(path, .linearizable) == nil { return }
            try await events.waitForOne(in: nil, path)
        }
    }
}
