/// A barrier that blocks programs until it is lifted.
public struct ZnodeBarrier: Sendable {
    private let store: any CoordinationStore
    private let path: String

    /// Creates a handle for a barrier.
    ///
    /// - Parameters:
    ///   - store: the store or client to use.
    ///   - path: the znode that exists while the barrier is raised.
    public init(_ store: some CoordinationStore, _ path: String) {
        self.store = store
        self.path = path
    }

    /// Raises the barrier, unless it is already raised.
    ///
    /// - Throws: the same errors as `CoordinationStore.create`.
    public func raise() async throws(AviaryError) { try await store.createIfMissing(path) }

    /// Lifts the barrier, which releases all waiting programs. In a cancelled task, call it inside `withCleanup`.
    ///
    /// - Throws: the same errors as `CoordinationStore.delete`.
    public func lift() async throws(AviaryError) {
        do throws(AviaryError) {
            try await store.delete(path, version: nil)
        } catch {
            if error.code != .noNode { throw error }
        }
    }

    /// Waits until the barrier is not raised.
    ///
    /// - Throws: `AviaryError`: `timedOut` or `cancelled`, as described for `CoordinationStore.withTimeout`.
    public func wait() async throws(AviaryError) {
        while true {
            let events = try await store.watch(path, .nextChange)
            if try await store.exists(path, .linearizable) == nil { return }
            try await events.waitForOne(in: nil, path)
        }
    }
}
