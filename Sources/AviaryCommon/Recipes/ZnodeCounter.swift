/// A shared counter, stored as decimal text in a znode.
public struct ZnodeCounter: Sendable {
    private let store: any CoordinationStore
    private let path: String

    /// Creates a handle for a counter.
    ///
    /// - Parameters:
    ///   - store: the store or client to use.
    ///   - path: the counter's znode. The first `add` creates it. Until then, the value is 0.
    public init(_ store: some CoordinationStore, _ path: String) {
        self.store = store
        self.path = path
    }

    /// Returns the counter's value according to a local read.
    ///
    /// - Throws: `AviaryError`: `badArguments` if the znode does not hold an integer.
    public func value() async throws(AviaryError) -> Int {
        do throws(AviaryError) {
            return try number(try await store.get(path).data ?? [])
        } catch {
            if error.code == .noNode { return 0 }
            throw error
        }
    }

    /// Atomically adds a number, which may be negative.
    ///
    /// - Returns: the new value.
    /// - Throws: `AviaryError`: `badArguments` if the znode does not hold an integer or the sum overflows; the errors
    ///   of `CoordinationStore.update`.
    @discardableResult
    public func add(_ change: Int = 1) async throws -> Int {
        if try await !store.existsUnvalidated(path) { try await store.createIfMissing(path, Array("0".utf8)) }
        let data = try await store.update(path) { data in
            let (sum, isOver) = try number(data).addingReportingOverflow(change)
            if isOver { throw AviaryError(.badArguments, "\(path.short): the sum overflows a 64-bit integer") }
            data = Array("\(sum)".utf8)
        }
        return try number(data)
    }

    private func number(_ data: [UInt8]) throws(AviaryError) -> Int {
        let text = String(decoding: data, as: UTF8.self)
        if text.isEmpty { return 0 }
        guard let number = Int(text) else {
            throw AviaryError(.badArguments, "\(path.short): the znode does not hold an integer")
        }
        return number
    }
}
