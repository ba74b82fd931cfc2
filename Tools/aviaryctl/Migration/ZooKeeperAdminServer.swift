import Aviary
import AviaryClient
import SystemPackage

/// A client of ZooKeeper's AdminServer. It speaks HTTP/1.0, so a response has no chunks and ends with the connection.
struct ZooKeeperAdminServer {
    private let url: String
    private let address: ServerAddress
    /// The server's `admin.commandURL`.
    private let commandPath: String

    /// How long to wait for data from the AdminServer. This is long because ZooKeeper writes the whole snapshot before
    /// it responds.
    private static let timeoutSeconds = 600
    private static let headByteCountMax = 65_536

    /// - Parameter url: `http://HOST:PORT`, followed by the `admin.commandURL` unless that is `/commands`.
    init(url: String) throws(AviaryError) {
        let parts = url.trimmingPrefix("http://").split(separator: "/")
        guard url.hasPrefix("http://"), let host = parts.first, !url.contains(where: { $0.isWhitespace || $0 == "@" }),
            let addresses = try? ServerAddress.parse(
                host.last == "]" || !host.contains(":") ? "\(host):8080" : "\(host)"),
            addresses.count == 1
        else {
            throw AviaryError(
                .badArguments,
                "--types-from: the URL must have the form http://HOST:PORT; for HTTPS, download /commands/snapshot with "
                    + "curl and pass the file")
        }
        self.url = url
        address = addresses[0]
        commandPath = parts.count > 1 ? "/" + parts.dropFirst().joined(separator: "/") : "/commands"
    }

    /// Checks that the AdminServer responds. This does not test the credentials: only a snapshot request would test
    /// them, and ZooKeeper limits the rate of snapshot requests.
    func checkReachable() throws { try get("ruok", authorization: nil) { _ in } }

    /// Downloads a snapshot from ZooKeeper's AdminServer into a file.
    ///
    /// - Parameter authorization: the value of the HTTP `Authorization` header: a scheme, a space and the credentials.
    func downloadSnapshot(to path: FilePath, authorization: String) throws {
        let file = try FileDescriptor.open(
            path, .writeOnly, options: [.create, .truncate], permissions: .ownerReadWrite)
        defer { try? file.close() }
        try get("snapshot?streaming=true", authorization: authorization) { try file.writeAll($0) }
    }

    private func get(_ command: String, authorization: String?, onBody: (ArraySlice<UInt8>) throws -> Void) throws {
        let socket = try reaching { try BlockingSocket(host: address.host, port: address.port, milliseconds: 10_000) }
        socket.setTimeout(milliseconds: Self.timeoutSeconds * 1_000)
        let header = authorization.map { "Authorization: \($0)\r\n" } ?? ""
        let request = Array("GET \(commandPath)/\(command) HTTP/1.0\r\nHost: \(address)\r\n\(header)\r\n".utf8)
        try reaching { try socket.send(request) }
        var head: [UInt8] = []
        while head.count < Self.headByteCountMax {
            let piece = try reaching(socket.receive)
            if piece.isEmpty { break }
            head += piece
            guard let end = head.firstRange(of: "\r\n\r\n".utf8) else { continue }
            let words = String(decoding: head.prefix(16), as: UTF8.self).split(separator: " ")
            guard words.count > 1, words[0].hasPrefix("HTTP/"), let status = Int(words[1]) else { break }
            guard status == 200 else { throw refusal(of: command, status: status) }
            try onBody(head[end.upperBound...])
            while case let piece = try reaching(socket.receive), !piece.isEmpty { try onBody(piece[...]) }
            return
        }
        throw unreachable("the response is not HTTP")
    }

    private func reaching<Value>(_ body: () throws -> Value) throws(AviaryError) -> Value {
        do { return try body() } catch { throw unreachable("\(error)") }
    }

    private func unreachable(_ cause: String) -> AviaryError {
        AviaryError(
            .notReady,
            "\(url): cannot read from ZooKeeper's admin server: \(cause); check the URL and admin.enableServer")
    }

    private func refusal(of command: String, status: Int) -> AviaryError {
        let isDenied = status == 401 || status == 403
        let advice =
            switch status {
            case _ where isDenied: "the first digest login in --auth-file needs all permissions on /"
            case 429: "ZooKeeper limits the rate of snapshots; try again later"
            default:
                "snapshots need ZooKeeper 3.9 with admin.snapshot.enabled=true; otherwise pass its dataDir to --types-from"
            }
        return AviaryError(
            isDenied ? .notAuthorized : .notReady,
            "\(url): the command \(command.prefix { $0 != "?" }) failed with HTTP status \(status): \(advice)")
    }
}
