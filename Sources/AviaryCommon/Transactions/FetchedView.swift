internal import Synchronization
package import ZooKeeperWire

/// The responses of one remote view. The transactions that share the view also share them.
package final class ViewCache: Sendable {
    enum Request: Hashable {
        case znode([UInt8], wantsData: Bool)
        case children([UInt8], ChildRange)
    }

    fileprivate let backend: any ViewBackend
    private let znodes = Mutex<[[UInt8]: (znode: ViewedZnode?, hasData: Bool)]>([:])
    fileprivate let pages = Mutex<[Request: ViewedPage]>([:])

    package init(_ backend: any ViewBackend) { self.backend = backend }

    /// The outer nil means that the znode must be fetched.
    fileprivate func znode(at path: [UInt8], wantsData: Bool) -> ViewedZnode?? {
        guard let known = znodes.withLock({ $0[path] }), known.hasData || !wantsData else { return .none }
        return .some(known.znode)
    }

    func fetch(_ request: Request) async throws(AviaryError) {
        switch request {
        case .znode(let path, let wantsData):
            let znode = try await backend.znode(at: String(utf8: path), wantsData: wantsData)
            znodes.withLock { if $0[path]?.hasData != true { $0[path] = (znode, wantsData || znode == nil) } }
        case .children(let path, let range):
            let page = try await backend.children(of: String(utf8: path), in: range)
            pages.withLock { $0[request] = page }
        }
    }

    func prefetch(_ paths: [[UInt8]], wantsData: Bool) async {
        let missing = paths.filter { if case .none = znode(at: $0, wantsData: wantsData) { true } else { false } }
        guard missing.count > 1 else { return }
        _ = try? await missing.readInParallel { path throws(AviaryError) in
            try await self.fetch(.znode(path, wantsData: wantsData))
        }
    }
}

/// Lets a transaction's synchronous logic read a remote view. A read without a cached response throws `notFetched`.
package final class FetchedView: ViewSource, Sendable {
    package let zxid: Int64
    private let state: Mutex<(cache: ViewCache?, missing: ViewCache.Request?)>

    package init(_ cache: ViewCache) {
        zxid = cache.backend.zxid
        state = Mutex((cache, nil))
    }

    var cache: ViewCache? { state.withLock { $0.cache } }

    /// Releases the view, even if the program keeps the transaction.
    package func close() { state.withLock { $0.cache = nil } }

    /// The response that the last read lacked.
    func takeMissing() -> ViewCache.Request? { state.withLock { $0.missing.take() } }

    package func znode(at path: [UInt8], wantsData: Bool) throws(ViewFailure) -> ViewedZnode? {
        guard (try? PathRules.validate(path.span.bytes)) != nil else { throw .refused(.badArguments) }
        if let cache, let known = cache.znode(at: path, wantsData: wantsData) { return known }
        state.withLock { $0.missing = .znode(path, wantsData: wantsData) }
        throw .notFetched
    }

    package func children(of path: [UInt8], in range: ChildRange) throws(ViewFailure) -> ViewedPage {
        if let cache, let page = cache.pages.withLock({ $0[.children(path, range)] }) { return page }
        state.withLock { $0.missing = .children(path, range) }
        throw .notFetched
    }
}
