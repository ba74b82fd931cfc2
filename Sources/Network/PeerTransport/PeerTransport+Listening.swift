internal import Clustering
import Logging
import NIOCore
import PosixIO
import SystemPackage

/// How long a server keeps trying to listen on its own address. Attempts are one second apart.
package enum ListenPatience: Equatable, Sendable {
    /// Retries this many times while the host name does not resolve to an address of this machine. An orchestrator may
    /// publish the name only after the server has started. Any other failure is final.
    case forName(retryCount: Int)
    /// Retries after every failure. A server that has opened its replica can work meanwhile, because it dials its peers.
    case unlimited

    /// Longer than the 30 seconds for which the name servers of Kubernetes cache a missing record.
    package static let defaultRetryCount = 60

    /// - Parameter failedCount: the number of failed attempts, including this one.
    package func retries(_ host: String, after error: any Error, failedCount: Int) -> Bool {
        guard case .forName(let retryCount) = self else { return true }
        let isPending = (error as? IOError).map { Errno(rawValue: $0.errnoCode) == .addressNotAvailable } ?? true
        return isPending && HostAddress(host) == nil && failedCount <= retryCount
    }
}

/// Opening the peer port.
extension PeerTransport {
    /// Resolves this replica's own address and listens on it, with retries as `PeerTransportOptions.listenPatience`
    /// allows. The result goes to `listenEnded`.
    func tryToListen(failedCount: Int = 0) {
        let own = PeerAddress(host: HostAddress.listening(on: listenAddress.host), port: listenAddress.port)
        if let address = own.literal { return bind(to: .success([address]), failedCount: failedCount) }
        let transport = NIOLoopBound(self, eventLoop: eventLoop)
        nameLookup.addresses(of: listenAddress) { transport.value.bind(to: $0, failedCount: failedCount) }
    }

    private func bind(to addresses: Result<[SocketAddress], any Error>, failedCount: Int) {
        guard !isStopped else { return }
        let bound = eventLoop.makeCompletedFuture(addresses).assumeIsolated().flatMap { addresses in
            addresses.first.map(self.listen) ?? self.eventLoop.makeFailedFuture(HostAddress.Unknown("no address"))
        }
        bound.whenComplete { result in
            guard case .failure(let error) = result, !self.isStopped,
                self.options.listenPatience.retries(self.listenAddress.host, after: error, failedCount: failedCount + 1)
            else { return self.listenEnded(result) }
            if failedCount % 60 == 0 {
                self.logger.warning(
                    "cannot listen for peers yet; retrying every second",
                    metadata: ["address": "\(self.listenAddress)", "reason": "\(socketErrorText(error))"])
            }
            if self.options.listenPatience == .unlimited { self.beginDialling() }
            self.listenRetry = self.eventLoop.assumeIsolated().scheduleTask(in: .seconds(1)) {
                self.tryToListen(failedCount: failedCount + 1)
            }
        }
    }
}
