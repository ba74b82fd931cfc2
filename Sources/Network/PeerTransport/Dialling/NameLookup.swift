internal import Clustering
import NIOCore
import NIOPosix
import PosixIO
import Synchronization

/// Resolves the host names of peers on dedicated threads. An unresponsive DNS server blocks a lookup for seconds, and
/// must not delay other work.
///
/// Threads: any.
final class NameLookup: Sendable {
    /// Resolves a host name. It blocks.
    typealias Find = @Sendable (String) throws -> [HostAddress]

    /// The maximum number of concurrent lookups.
    private static let threadCountMax = 8

    private let find: Find
    private let pool: NIOThreadPool
    /// The event loop that receives the results. It is nil after `stop`, because a lookup may outlive the loop.
    private let eventLoop: Mutex<(any EventLoop)?>

    /// The owner must call `stop`.
    init(nameCount: Int, for eventLoop: any EventLoop, _ find: @escaping Find) {
        self.find = find
        self.eventLoop = Mutex(eventLoop)
        pool = NIOThreadPool(numberOfThreads: min(nameCount, NameLookup.threadCountMax))
        pool.start()
    }

    /// - Parameter then: called on the event loop, unless `stop` is called first.
    func addresses(
        of peer: PeerAddress, _ then: @escaping @Sendable (Result<[SocketAddress], any Error>) -> Void
    ) {
        pool.submit { [self] state in
            guard state == .active else { return }
            let result = Result { try find(peer.host).map { try $0.socketAddress(port: peer.port) } }
            eventLoop.withLock { $0?.execute { then(result) } }
        }
    }

    /// Stops without waiting for the lookups in progress. Their results are discarded.
    func stop() {
        eventLoop.withLock { $0 = nil }
        pool.shutdownGracefully { _ in }
    }
}

extension HostAddress {
    func socketAddress(port: Int) throws -> SocketAddress {
        let address = try SocketAddress(packedIPAddress: ByteBuffer(bytes: bytes), port: port)
        guard scope != 0, case .v6(let plain) = address else { return address }
        var raw = plain.address
        // `sin6_scope_id`, the last field.
        withUnsafeMutableBytes(of: &raw) { $0.storeBytes(of: scope, toByteOffset: 24, as: UInt32.self) }
        return SocketAddress(raw)
    }
}

/// The addresses to which a peer's host name last resolved, and the one to try next. An address stays selected until it
/// fails.
struct ResolvedAddresses {
    private var all: [SocketAddress] = []
    private var index = 0

    /// The address to try next, or nil before the first successful lookup.
    var next: SocketAddress? { all.isEmpty ? nil : all[index] }

    /// Stores the result of a lookup. An empty result is ignored, because the DNS server may have lost its records.
    mutating func found(_ addresses: [SocketAddress]) {
        guard !addresses.isEmpty else { return }
        index = next.flatMap { addresses.firstIndex(of: $0) } ?? 0
        all = addresses
    }

    /// Selects the next address, because no connection could be established with the current one.
    mutating func failed() {
        if !all.isEmpty { index = (index + 1) % all.count }
    }
}
