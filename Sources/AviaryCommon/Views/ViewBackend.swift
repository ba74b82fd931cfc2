internal import Synchronization
package import ZooKeeperWire

/// An open view of an embedded store or of a server. Releasing it closes it.
package protocol ViewBackend: Sendable {
    var zxid: Int64 { get }
    func znode(at path: String, wantsData: Bool) async throws(AviaryError) -> ViewedZnode?
    func children(of path: String, in range: ChildRange) async throws(AviaryError) -> ViewedPage
    func close()
}

/// Lets a transaction's synchronous logic read a remote view. A read without a cached response throws `notFetched`.
final class FetchedView: ViewSource, Sendable {
    private enum Request: Hashable {
        case znode([UInt8], wantsData: Bool)
        case children([UInt8], ChildRange)
    }

    private let backend: any ViewBackend
    private let znodes = Mutex<[Request: ViewedZnode?]>([:])
    private let pages = Mutex<[Request: ViewedPage]>([:])
    private let missing = Mutex<Request?>(nil)

    init(_ backend: any ViewBackend) { self.backend = backend }

    var zxid: Int64 { backend.zxid }

    func znode(at path: [UInt8], wantsData: Bool) throws(ViewFailure) -> ViewedZnode? {
        guard (try? PathRules.validate(path.span.bytes)) != nil else { throw .refused(.badArguments) }
        return try cached(.znode(path, wantsData: wantsData), in: znodes.withLock { $0 })
    }

    func children(of path: [UInt8], in range: ChildRange) throws(ViewFailure) -> ViewedPage {
        try cached(.children(path, range), in: pages.withLock { $0 })
    }

    private func cached<Response>(_ request: Request, in cache: [Request: Response]) throws(ViewFailure) -> Response {
        if let response = cache[request] { return response }
        missing.withLock { $0 = request }
        throw .notFetched
    }

    /// Fetches the response that the last read lacked.
    nonisolated(nonsending) func fetch() async throws(AviaryError) {
        guard let request = missing.withLock({ $0.take() }) else { return }
        switch request {
        case .znode(let path, let wantsData):
            let znode = try await backend.znode(at: String(utf8: path), wantsData: wantsData)
            znodes.withLock { $0[request] = .some(znode) }
        case .children(let path, let range):
            let page = try await backend.children(of: String(utf8: path), in: range)
            pages.withLock { $0[request] = page }
        }
    }
}

extension AviaryError {
    package init(_ failure: ViewFailure, path: String) {
        switch failure {
        case .refused(let code): self.init(code, path: path)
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
}
