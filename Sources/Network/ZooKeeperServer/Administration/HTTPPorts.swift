import CoreTypes
import Gateway
import HTTPPort
import Logging
import NIOCore
import PeerTransport
internal import TLS

/// The admin port and the metrics ports, and the tasks that reload their certificates.
struct HTTPPorts: Sendable {
    private static let probePaths = ["/livez", "/readyz", "/commands/ruok"]
    private static let loopbackOnly =
        "forbidden: only \(probePaths.joined(separator: ", ")) are served outside loopback; "
        + "set admin.serverAddress to serve the other pages\n"

    private var listeners: [HTTPListener] = []
    private var reloading: [RepeatedTask] = []

    /// Listens on every configured port. A port that is in use is logged and skipped, so that clients are still served.
    init(
        _ opening: NIOLoopBound<ServerOpening>, _ configuration: ServerConfiguration, _ protection: Protection,
        logger: Logger
    ) async throws {
        let eventLoop = opening.eventLoop
        reloading = try await eventLoop.submit {
            [protection.adminKeys, protection.metricsKeys].compactMap {
                $0?.watch(on: eventLoop, logger: logger) { _ in }
            }
        }.get()
        func listen(at place: HTTPEndpoint, keys: WatchedFiles<TLSKeys>?, answer: @escaping HTTPListener.Answer) async
            -> HTTPListener?
        {
            let address = place.address ?? configuration.clientAddress
            do {
                return try await HTTPListener.start(
                    host: address, port: place.port, encryption: Self.encryption(of: place, keys, opening),
                    on: eventLoop, answer: answer)
            } catch {
                logger.notice(
                    "cannot open the HTTP port; continuing without it",
                    metadata: ["address": "\(address):\(place.port)", "reason": "\(socketErrorText(error))"])
                return nil
            }
        }
        if let place = configuration.administration {
            let listener = await listen(at: place, keys: protection.adminKeys) { request in
                request.isOverLoopback || !place.servesOnlyProbesRemotely || Self.probePaths.contains(request.path)
                    ? opening.value.respond(to: request, on: eventLoop)
                    : eventLoop.makeSucceededFuture(.text(Self.loopbackOnly, status: 403))
            }
            if let listener { listeners.append(listener) }
        }
        for place in configuration.metrics {
            let listener = await listen(at: place, keys: protection.metricsKeys) { request in
                request.path == "/metrics"
                    ? opening.value.respond(to: request, on: eventLoop)
                    : eventLoop.makeSucceededFuture(.text("not found: this port serves only /metrics\n", status: 404))
            }
            if let listener { listeners.append(listener) }
        }
    }

    func stop() async {
        for task in reloading { task.cancel() }
        for listener in listeners { await listener.stop() }
    }

    private static func encryption(
        of place: HTTPEndpoint, _ keys: WatchedFiles<TLSKeys>?, _ opening: NIOLoopBound<ServerOpening>
    ) -> HTTPListener.Encryption? {
        guard place.tls != nil else { return nil }
        guard let keys else { invariantBroken("the keys of HTTPS port \(place.port) were not loaded", #fileID, #line) }
        return HTTPListener.Encryption(keys: keys, allowsPlain: place.allowsPlain) { reason, client in
            opening.value.server?.gateway.endings.note(
                "HTTPS client refused", reason, client: client.map { ClientAddress($0).endpoint } ?? "unknown",
                level: .warning)
        }
    }
}
