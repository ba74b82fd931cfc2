import Clustering
import CoreTypes
import NIOCore
import NIOPosix

@testable import PeerTransport

/// Thrown when a test's wait times out.
struct TooLate: Error, CustomStringConvertible {
    var description: String
}

/// A test's handle to an `Endpoint` that runs on an event loop.
struct RunningEndpoint: Sendable {
    let eventLoop: any EventLoop
    let log = LogRecorder()
    private let bound: NIOLoopBound<Endpoint>
    let port: Int

    /// Starts an endpoint that listens on `port`, or on a free port if that is 0.
    init(
        _ replica: UInt8, peers: [UInt8: Int], host: String = "127.0.0.1", port: Int = 0, secret: [UInt8]? = secret,
        options: PeerTransportOptions = .patient,
        prepare: @escaping @Sendable (Endpoint) -> Void = { _ in }
    ) async throws {
        let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
        self.eventLoop = eventLoop
        let logger = log.logger
        bound = try await eventLoop.submit {
            let endpoint = Endpoint(facts: facts(replica, versions: .own(commands: 1)))
            prepare(endpoint)
            var addresses: [ReplicaID: PeerAddress] = [:]
            for (peer, port) in peers { addresses[number(peer)] = PeerAddress(host: host, port: port) }
            endpoint.transport = PeerTransport(
                eventLoop: eventLoop, ownReplica: number(replica),
                listenAddress: PeerAddress(host: "127.0.0.1", port: port), peers: addresses, secret: secret,
                logger: logger, delegate: endpoint, options: options)
            return NIOLoopBound(endpoint, eventLoop: eventLoop)
        }.get()
        let bound = bound
        try await eventLoop.flatSubmit {
            bound.value.transport?.start() ?? eventLoop.makeSucceededVoidFuture()
        }.get()
        self.port = try await eventLoop.submit { bound.value.transport?.listeningPort ?? 0 }.get()
    }

    func run<Result: Sendable>(_ body: @escaping @Sendable (Endpoint) throws -> Result) async throws -> Result {
        try await eventLoop.submit { [bound] in try body(bound.value) }.get()
    }

    func stop() async throws {
        try await eventLoop.flatSubmit { [bound, eventLoop] in
            bound.value.transport?.stop() ?? eventLoop.makeSucceededVoidFuture()
        }.get()
    }

    /// Waits until `condition` holds for the endpoint.
    ///
    /// - Parameter seconds: a guard against hangs. It is long because other tests may occupy all threads for minutes.
    func wait(
        _ what: String, seconds: Int64 = 300, until condition: @escaping @Sendable (Endpoint) -> Bool
    ) async throws {
        let promise = eventLoop.makePromise(of: Void.self)
        let deadline = NIODeadline.now() + .seconds(seconds)
        eventLoop.scheduleRepeatedTask(initialDelay: .zero, delay: .milliseconds(2)) { [bound] task in
            if condition(bound.value) {
                task.cancel()
                promise.succeed()
            } else if NIODeadline.now() > deadline {
                task.cancel()
                promise.fail(TooLate(description: "\(what): not within \(seconds) s; \(bound.value.events)"))
            }
        }
        try await promise.futureResult.get()
    }
}
