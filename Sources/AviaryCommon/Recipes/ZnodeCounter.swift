/// A number that programs share, kept as text in a znode.
public struct ZnodeCounter: Sendable {
    private let store: any CoordinationStore
    private let path: String

    /// - Parameters:
    ///   - store: where the counter is.
    ///   - path: of the znode; made by the first change, with the value 0 before it.
    public init(_ store: some CoordinationStore, _ path: String) {
        self.store = store
        self.path = path
    }

    /// Its value, as this store knows it.
    ///
    /// - Throws: `AviaryError`: `badArguments` if the znode holds no number.
    public func value() async throws(AviaryError) -> Int {
        do throws(AviaryError) {
            return try number(try await store.get(path).data ?? [])
        } catch {
            if error.code == .noNode { return 0 }
            throw error
        }
    }

    /// Adds a number, which may be negative; nobody else's change is lost.
    ///
    /// - Returns: the value after it.
    /// - Throws: `AviaryError`: `badArguments` if the znode holds no number, or the sum is none; as `CoordinationStore.update`.
    @discardableResult
    public func add(_ change: Int = 1) async throws -> Int {
        if try await store.exists(path) == nil { try await store.createIfMissing(path, Array("0".utf8)) }
        let data = try await store.update(path) { data in
            let (sum, isOver) = try number(data).addingReportingOverflow(change)
            if isOver { throw AviaryError(.badArguments, "\(path.short): the sum is no number of 64 bits") }
            data = Array("\(sum)".utf8)
        }
        return try number(data)
    }

    private func number(_ data: [UInt8]) throws(AviaryError) -> Int {
        let text = String(decoding: data, as: UTF8.self)
        if text.isEmpty { return 0 }
        guard let number = Int(text) else { throw AviaryError(.badArguments, "\(path.short): it holds no number") }
        return number
    }
}
