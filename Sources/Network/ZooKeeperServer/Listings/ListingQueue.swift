import Gateway
import NIOCore
import ReplicaEngine
import ZnodeTree

/// Produces the responses that list connections, sessions or watches, without delaying clients.
///
/// One list is in progress at a time. The event loop takes the view, and checks the ACLs of its paths in short steps.
/// Another thread does the rest. Equal requests that wait together share one response.
final class ListingQueue {
    struct Request {
        var kind: Listing.Kind
        var isJSON: Bool
        /// Completes when the client's connection has closed, and so has released the response.
        var closed: EventLoopFuture<Void>?
        /// Receives nil if the list is too long.
        var completion: (ByteBuffer?) -> Void
    }

    private var waiting: [Request] = []
    private var active: [Request] = []
    /// The size of the responses that clients are still reading. No list starts while it exceeds the size of one.
    private var unreadByteCount = 0

    /// A list of this many connections is formatted at once, so that probes never wait for other lists.
    private static let immediateCountMax = 128
    /// The znodes that one step of the ACL check looks up.
    private static let lookupCountPerStep = 512

    func add(_ request: Request, _ server: ZooKeeperServer) {
        if !request.kind.hasPaths, server.connections.count <= Self.immediateCountMax {
            let listing = Listing(request.kind, of: server)
            return request.completion(listing.map { ListingFormat($0, shown: []).bytes(isJSON: request.isJSON) })
        }
        waiting.append(request)
        startNext(server)
    }

    /// Fails all requests, because the engine is closing.
    func stop() {
        for request in exchange(&active, with: []) + exchange(&waiting, with: []) { request.completion(nil) }
    }

    private func startNext(_ server: ZooKeeperServer) {
        guard server.engine.stopReason == nil else { return stop() }
        guard active.isEmpty, unreadByteCount < Listing.unreadByteCountMax, let first = waiting.first else { return }
        let isEqual: (Request) -> Bool = { $0.kind == first.kind && $0.isJSON == first.isJSON }
        active = waiting.filter(isEqual)
        waiting.removeAll(where: isEqual)
        guard let listing = Listing(first.kind, of: server) else { return finish(with: nil, server) }
        runOffLoop(server, { listing.expanded() }, then: { self.checkPaths(of: $0, shown: [], server) })
    }

    /// - Parameter shown: the results for the leading entries.
    private func checkPaths(of listing: Listing, shown: [Bool], _ server: ZooKeeperServer) {
        guard let isJSON = active.first?.isJSON, server.engine.stopReason == nil else { return stop() }
        var (results, lookupCount) = (shown, 0)
        while results.count < listing.entries.count, lookupCount < Self.lookupCountPerStep {
            let path = listing.entries[results.count].path
            lookupCount += 2 + path.count / 256 + path.count { $0 == UInt8(ascii: "/") }
            results.append(listing.kind == .dump ? server.shows(earlierPath: path) : server.shows(path))
        }
        let shown = results
        guard shown.count == listing.entries.count else {
            // Unlike an immediate task, a timer lets the event loop poll its sockets first.
            server.eventLoop.assumeIsolated().scheduleTask(in: .microseconds(20)) {
                self.checkPaths(of: listing, shown: shown, server)
            }
            return
        }
        runOffLoop(
            server, { ListingFormat(listing, shown: shown).bytes(isJSON: isJSON) },
            then: { self.finish(with: $0, server) })
    }

    private func runOffLoop<Value: Sendable>(
        _ server: ZooKeeperServer, _ job: @escaping @Sendable () -> Value, then next: @escaping (Value) -> Void
    ) {
        server.engine.reads.scan(job) { value in
            // The clients' large reads wait for the same thread, so they go first.
            server.gateway.load.scheduleStep()
            server.eventLoop.assumeIsolated().scheduleTask(in: .microseconds(200)) { next(value) }
        }
    }

    private func finish(with response: ByteBuffer?, _ server: ZooKeeperServer) {
        let (requests, byteCount) = (exchange(&active, with: []), response?.readableBytes ?? 0)
        unreadByteCount += byteCount
        for request in requests { request.completion(response) }
        EventLoopFuture.andAllComplete(requests.compactMap(\.closed), on: server.eventLoop).assumeIsolated()
            .whenComplete { _ in
                self.unreadByteCount -= byteCount
                self.startNext(server)
            }
        startNext(server)
    }
}

extension ZooKeeperServer {
    /// Whether monitoring lists and metrics may include a path. Their readers are not authenticated, so they see only
    /// the paths that an unauthenticated client could see, unless `aviary.showAllNames` is set.
    func shows(_ path: [UInt8]) -> Bool {
        if configuration.security.showsAllNames { return true }
        return configuration.allowsUnauthenticated
            && engine.read { (try? $0.isVisible(path.span.bytes, identities: RawSpan())) == true }
    }

    /// Like `shows`, for a path that was recorded earlier. Its parent must still exist, because the ACL of a deleted parent
    /// may have hidden it.
    func shows(earlierPath path: [UInt8]) -> Bool {
        if configuration.security.showsAllNames { return true }
        let end = max(path.lastIndex(of: UInt8(ascii: "/")) ?? 0, 1)
        return shows(path) && engine.read { (try? $0.contains(path.span.bytes.extracting(first: end))) == true }
    }
}
