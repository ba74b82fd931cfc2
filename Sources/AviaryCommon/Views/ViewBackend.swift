package import ZooKeeperWire

/// An open view of an embedded store or of a server. Releasing it closes it.
package protocol ViewBackend: Sendable {
    var zxid: Int64 { get }
    /// See `ClusterID.history`.
    var history: Int64 { get }
    /// Whether reads should run in parallel, to share round trips.
    var isRemote: Bool { get }
    nonisolated(nonsending) func znode(at path: String, wantsData: Bool) async throws(AviaryError) -> ViewedZnode?
    /// Returns the start of a range, without the children that the client may not read.
    nonisolated(nonsending) func children(of path: String, in range: ChildRange) async throws(AviaryError) -> ViewedPage
    /// Like `children`, but throws if the client may not read a child.
    nonisolated(nonsending) func values(of path: String, in range: ChildRange) async throws(AviaryError) -> ViewedPage
    /// Returns the children with the first of some valid names, and at least one. The rows have no names.
    nonisolated(nonsending) func values(of path: String, named names: ArraySlice<[UInt8]>) async throws(AviaryError)
        -> ViewedPage
    /// Counts the start of a range.
    nonisolated(nonsending) func count(of path: String, in range: ChildRange) async throws(AviaryError)
        -> (count: Int, resumeKey: [UInt8]?)
    func close()
}

/// Reads that take one request for each child, and the count.
extension ViewBackend {
    package nonisolated(nonsending) func separateValues(of path: String, in range: ChildRange) async throws(AviaryError)
        -> ViewedPage
    {
        let names = ChildRange(
            after: range.after, before: range.before, limit: range.limit, isDescending: range.isDescending)
        let page = try await children(of: path, in: names)
        let found = page.rows.map(page.name)
        let values = try await separateValues(of: path, named: found[...])
        return ViewedPage(children: zip(found, values.children).map { ($0, $1.znode) }, resumeKey: page.resumeKey)
    }

    /// Reads all of them.
    package nonisolated(nonsending) func separateValues(of path: String, named names: ArraySlice<[UInt8]>)
        async throws(AviaryError) -> ViewedPage
    {
        let znodes = try await Array(names).readInParallel { name throws(AviaryError) in
            try await znode(at: path.appendingName(String(utf8: name)), wantsData: true)
        }
        return ViewedPage(children: znodes.map { ([], $0) })
    }

    package nonisolated(nonsending) func count(of path: String, in range: ChildRange) async throws(AviaryError)
        -> (count: Int, resumeKey: [UInt8]?)
    {
        let page = try await children(of: path, in: range)
        return (page.rows.count, page.resumeKey)
    }
}

extension ViewEnding {
    fileprivate var explanation: String {
        switch self {
        case .closed: "it was closed; use a view only inside its closure"
        case .lifetime:
            "it exceeded its lifetime; read less in one view, or raise an embedded store's viewLifetimeMilliseconds"
        case .memory:
            "the old versions of changed znodes exceeded their memory limit; read less in one view, or raise an "
                + "embedded store's viewByteCountMax"
        case .treeReplaced: "the replica installed a snapshot or reopened its store; read again in a new view"
        case .quotaCount: "it opened during the initial count of this quota; read again in a new view"
        case .storeFault: "an old version could not be read from the store; check the store's health"
        case .connectionLost: "the client lost its connection; read again in a new view"
        }
    }
}

extension Array where Element: Sendable {
    /// Runs a bounded number of reads at a time.
    func readInParallel<Value: Sendable>(
        _ read: @escaping @Sendable (Element) async throws(AviaryError) -> Value
    ) async throws(AviaryError) -> [Value] {
        let parallelCountMax = 512
        let results = await withTaskGroup(of: (Int, Result<Value, AviaryError>).self) { group in
            var results: [(Int, Result<Value, AviaryError>)] = []
            for (index, element) in enumerated() {
                if index >= parallelCountMax, let result = await group.next() {
                    results.append(result)
                    if case .failure = result.1 { break }
                }
                group.addTask {
                    do throws(AviaryError) {
                        return (index, .success(try await read(element)))
                    } catch {
                        return (index, .failure(error))
                    }
                }
            }
            for await result in group { results.append(result) }
            return results.sorted { $0.0 < $1.0 }
        }
        var values: [Value] = []
        for (_, result) in results { values.append(try result.get()) }
        return values
    }
}

extension AviaryError {
    package init(_ failure: ViewFailure, path: String) {
        switch failure {
        case .refused(let code): self.init(code, path: path)
        case .expired(let ending):
            self.init(.viewExpired, "\(path.short): the view has ended, because \(ending.explanation)")
        case .uncommitted:
            self.init(.conflict, "\(path.short): the Stat is not committed yet; the closure will run again")
        case .fault(let message): self.init(.damaged, message)
        case .notFetched: self.init(.system, "\(path.short): the znode was not fetched")
        }
    }
}

extension ChildRange {
    init(_ after: String?, _ before: String?, _ limit: Int, _ descending: Bool, _ detail: Detail) throws(AviaryError) {
        guard limit > 0 else { throw AviaryError(.badArguments, "invalid limit \(limit): it must be at least 1") }
        self.init(
            after: after.map { Array($0.utf8) }, before: before.map { Array($0.utf8) }, limit: limit,
            isDescending: descending, detail: detail)
    }
}

extension String {
    package init(utf8 bytes: [UInt8]) { self.init(decoding: bytes, as: UTF8.self) }

    /// Joins two parts without an intermediate array.
    init(utf8 first: [UInt8], _ second: [UInt8]) {
        self.init(unsafeUninitializedCapacity: first.count + second.count) { buffer in
            buffer[buffer.initialize(fromContentsOf: first)...].initialize(fromContentsOf: second)
        }
    }
}
