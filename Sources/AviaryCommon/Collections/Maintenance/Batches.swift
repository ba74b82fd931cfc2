internal import ZooKeeperWire

/// Runs long work on a collection in steps of a bounded size.
struct Batches {
    private static let countMax = 128
    /// Enough to reach steps of one record, and to repeat those.
    private static let failureCountMax = 12

    let layout: CollectionLayout
    let store: any TransactionalStore

    /// - Parameter step: returns whether work remains. It must be safe to repeat, whether or not it has committed.
    func run(_ step: (_ limit: Int) async throws -> Bool) async throws {
        try layout.check()
        var limit = Double(Self.countMax)
        var failureCount = 0
        while !Task.isCancelled {
            do {
                guard try await step(Int(limit)) else { return }
                limit = min(limit * 1.01, Double(Self.countMax))
                failureCount = 0
                await Task.yield()
            } catch AviaryError.Code.notReady where failureCount < Self.failureCountMax {
                // An embedded replica is too far behind to read.
                failureCount += 1
                try await store.sync()
            } catch let error as AviaryError where [.tooLarge, .viewExpired, .outcomeUnknown].contains(error.code) {
                // A server drops the connection if a request exceeds its limit, so an unknown outcome can mean that too.
                limit = max(limit / 2, 1)
                failureCount += 1
                if failureCount >= Self.failureCountMax { throw error }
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
            let count: Int?
            do {
                // Without the lock, the store's other transactions do not wait for a whole step.
                count = try await store.write(TransactionOptions(retryLimit: 0, lockMilliseconds: 0)) {
                    try await step($0, limit)
                }
            } catch AviaryError.Code.conflict, AviaryError.Code.unsupported {
                count = try await store.write { try await step($0, limit) }
            }
            guard let count else { return false }
            total += count
            if count > 0 { progress(total) }
            return true
        }
    }

    /// Passes all records to `body`, each page from a view of its own. A page whose view expires is passed again.
    func readRecords(_ body: ([ZnodeValue], ReadView) async throws -> Void) async throws {
        var cursor: PassCursor?
        try await run { limit in
            let view = try await store.openView()
            defer { view.close() }
            var next = if let cursor { cursor } else { try await PassCursor(over: layout.records, in: view) }
            let values = try await next.next(limit, of: layout.records, in: view)
            if !values.isEmpty { try await body(values, view) }
            cursor = next
            return values.count == limit
        }
    }

    /// The ACLs of the records that may move. A record that is not committed yet has none.
    func acls(of paths: [String]) async throws -> [String: ACL] {
        let lists = try await paths.readInParallel { path throws(AviaryError) -> [AccessRule]? in
            do throws(AviaryError) {
                return try await store.acl(of: path)
            } catch {
                guard error.code == .noNode else { throw error }
                return nil
            }
        }
        var acls: [String: ACL] = [:]
        for case (let path, let rules?) in zip(paths, lists) {
            // A server hides the digests from a client that may not change the ACL.
            guard !rules.contains(where: { $0.scheme == "digest" && $0.identity.hasSuffix(":x") }) else {
                throw AviaryError(
                    .notAuthorized,
                    "\(path.short): the record cannot move with its ACL; use a client with the admin permission")
            }
            acls[path] = ACL(rules)
        }
        return acls
    }

    /// Index keys reveal the records' contents.
    func checkAccess() async throws {
        try layout.check()
        try await store.sync()
        guard layout.isOpen, try await store.exists(layout.records.path) != nil,
            try await !store.acl(of: layout.records.path).contains(.open)
        else { return }
        throw AviaryError(
            .invalidAccess,
            "\(layout.path.short): the records are protected, but the index would be open; declare their access")
    }
}

/// The stored progress of a pass over the records (article *CollectionFormat*).
struct PassCursor {
    /// The last record when the pass began. Writers treat all later records, so the pass need not keep up with them.
    private var end: String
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

    /// Continues with the records that were parked during the pass. Returns false if it has done so before.
    mutating func extendToParked() -> Bool {
        last = max(last ?? "", String(utf8: EncodedKey.parkingPrefix))
        return exchange(&end, with: "\u{7F}") != end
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
