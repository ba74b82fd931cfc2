/// Runs long work on a collection in steps of a bounded size.
struct Batches {
    private static let countMax = 128

    let layout: CollectionLayout
    let store: any TransactionalStore

    /// - Parameter step: returns whether work remains. It must be safe to repeat, whether or not it has committed.
    func run(_ step: (_ limit: Int) async throws -> Bool) async throws {
        try layout.check()
        var limit = Self.countMax
        while !Task.isCancelled {
            do {
                guard try await step(limit) else { return }
                limit = min(limit + 1, Self.countMax)
            } catch let error as AviaryError where limit > 1 && [.tooLarge, .viewExpired].contains(error.code) {
                limit /= 2
            } catch AviaryError.Code.outcomeUnknown {
                // Either outcome leaves a state from which the next step continues.
            }
        }
        throw CallLimit.error(layout.catalog.path.short)
    }

    /// Runs each step in a transaction.
    ///
    /// - Parameters:
    ///   - progress: receives the sum of the steps' results.
    ///   - step: returns the number of records that it has visited, or nil if nothing was left to do.
    func write(
        progress: (Int) -> Void = { _ in }, _ step: @Sendable (WriteTransaction, _ limit: Int) async throws -> Int?
    ) async throws {
        var total = 0
        try await run { limit in
            guard let count = try await store.write({ try await step($0, limit) }) else { return false }
            total += count
            if count > 0 { progress(total) }
            return true
        }
    }

    /// Index keys reveal the records' contents, and a record that moves gets the declared ACL.
    func checkAccess() async throws {
        try layout.check()
        try await store.sync()
        guard layout.isOpen, try await store.exists(layout.records.path) != nil,
            try await !store.access(of: layout.records.path).contains(.open)
        else { return }
        throw AviaryError(
            .invalidAccess,
            "\(layout.path.short): the records are protected, but the index would be open; declare their access")
    }
}

/// The stored progress of a pass over the records (article *CollectionFormat*).
struct PassCursor {
    /// The last record when the pass began. Writers treat all later records, so the pass need not keep up with them.
    private let end: String
    private var last: String?

    init(over records: CollectionDirectory, in reader: any ZnodeReader) async throws {
        end = try await records.names(limit: 1, descending: true, in: reader).joined()
    }

    init(_ text: String?) {
        let words = text?.split(separator: " ", maxSplits: 1).map { String($0) } ?? []
        end = words.first ?? ""
        last = words.dropFirst().first
    }

    /// Only another tool can put a space in a name. The shortened end then still follows that name.
    var text: String {
        let bound = end.prefix { $0 != " " } + (end.contains(" ") ? "!" : "")
        return String(bound) + (last.map { " " + $0 } ?? "")
    }

    mutating func next(_ limit: Int, of records: CollectionDirectory, in reader: any ZnodeReader) async throws
        -> [ZnodeValue]
    {
        var bounds = NameBounds()
        bounds.narrow(after: last.map { Array($0.utf8) }, before: Array((end + "!").utf8))
        let values = try await records.values(bounds, limit: limit, in: reader)
        last = values.last?.name ?? last
        return values
    }
}
