import CoreTypes
import Gateway
import HTTPPort
import NIOCore
import ReplicaEngine

/// Routes HTTP requests, including those that arrive before the replica is open.
extension ServerOpening {
    func respond(to request: HTTPRequest, on eventLoop: any EventLoop) -> EventLoopFuture<HTTPResponse> {
        if let server = serving, let kind = Listing.Kind(named: String(request.path.trimmingPrefix("/commands/"))) {
            let promise = eventLoop.makePromise(of: HTTPResponse.self)
            let listing = ListingQueue.Request(kind: kind, isJSON: true, closed: request.closed) { bytes in
                promise.succeed(
                    bytes.map { .json($0) } ?? Self.json(kind.rawValue, error: Listing.refusal, status: 500))
            }
            server.listings.add(listing, server)
            return promise.futureResult
        }
        guard ["/commands/snapshot", "/commands/snap"].contains(request.path) else {
            return eventLoop.makeSucceededFuture(answer(to: request))
        }
        return serving.map { snapshots.respond(to: request, $0) }
            ?? eventLoop.makeSucceededFuture(Self.json("snapshot", error: Self.notServing, status: 500))
    }

    private func answer(to request: HTTPRequest) -> HTTPResponse {
        let path = request.path
        switch path {
        case "/livez": return server?.stopReason.map { .text("\($0)\n", status: 500) } ?? .text("ok\n")
        case "/readyz":
            guard let reason = reasonNotToServe else { return .text("ok\n") }
            return .text("\(reason)\n", status: 503)
        case "/metrics":
            guard let server = serving else { return .text("\(Self.notServing)\n", status: 503) }
            return HTTPResponse(contentType: "text/plain; version=0.0.4; charset=utf-8", body: server.metrics())
        case "/commands", "/commands/":
            let names = (AdminCommand.allCases.map(\.rawValue) + ["snapshot"]).sorted()
            return .html(names.map { "<a href=\"/commands/\($0)\">\($0)</a>\n<br/>\n" }.joined())
        case _ where path.hasPrefix("/commands/"): return answer(toCommand: String(path.dropFirst("/commands/".count)))
        case "/":
            guard let server = serving else { return .text("\(reasonNotToServe ?? Self.notServing)\n", status: 503) }
            return .html(server.overview(by: Usage.Measure(rawValue: request["by"] ?? "") ?? .time))
        case "/tree":
            guard let server = serving else { return .text("\(Self.notServing)\n", status: 503) }
            let page = server.znodePage(request["path"] ?? "/")
            return .html(page.html, status: page.status)
        default: return .text("not found: \(path); see / for the status page\n", status: 404)
        }
    }

    private static let notServing = "This ZooKeeper instance is not currently serving requests"

    /// The server, unless it has stopped.
    private var serving: ZooKeeperServer? {
        guard let server, server.stopReason == nil else { return nil }
        return server
    }

    /// Nil if the server is ready.
    private var reasonNotToServe: String? {
        guard let server else { return bootstrapOutage?.description ?? Self.notServing }
        return server.stopReason ?? server.engine.checkHealth().notReady?.description
    }

    private func answer(toCommand name: String) -> HTTPResponse {
        guard let command = AdminCommand(named: name) else {
            return Self.json(name, error: "Unknown command: \(name)", status: 404)
        }
        if command.needsNoReplica {
            return Self.json(command.rawValue, (server?.configuration ?? configuration).members(of: command))
        }
        guard let members = serving?.members(of: command) else {
            return Self.json(command.rawValue, error: Self.notServing, status: 500)
        }
        return Self.json(command.rawValue, members)
    }

    static func json(
        _ command: String, _ members: ZooKeeperServer.Members = [], error: String? = nil, status: Int = 200
    ) -> HTTPResponse {
        let end: ZooKeeperServer.Members = [("command", .text(command)), ("error", error.map { .text($0) } ?? .none)]
        return .json(jsonObject(members + end) + "\n", status: status)
    }
}
