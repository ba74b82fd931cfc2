import AviaryClient
import CoreTypes
import TLS

/// What a running ZooKeeper server says about itself. The four-letter word `srvr` cannot be disabled.
struct ZooKeeperStatus {
    /// Such as `[3, 4, 10]`. This and the other values are known only while the server serves.
    private(set) var version: [Int] = []
    private(set) var mode: String?
    private(set) var zxid = Zxid.zero
    /// The size of a leader's last proposal.
    private(set) var proposalByteCount: UInt64?

    private static let milliseconds = 2_000
    private static let byteCountMax = 1 << 16

    var isServing: Bool { ["standalone", "leader", "follower", "observer"].contains(mode) }

    /// Whether a new leader counts an observer towards its quorum (ZOOKEEPER-2959).
    var countsObservers: Bool {
        version.lexicographicallyPrecedes(version.starts(with: [3, 5]) ? [3, 5, 4] : [3, 4, 13])
    }

    /// Nil unless ZooKeeper answers. Aviary may already listen at the address.
    init?(asking address: ServerAddress, tls: TLSSettings?) {
        guard let text = try? Self.ask(address, tls: tls), !text.contains("-aviary"), !text.contains("\nReason: "),
            text.hasPrefix("Zookeeper version") || text.contains("not currently serving")
        else { return nil }
        let lines = text.split(whereSeparator: \.isNewline)
        func value(_ prefix: String) -> Substring? { lines.first { $0.hasPrefix(prefix) }?.dropFirst(prefix.count) }
        let numbers = (value("Zookeeper version: ") ?? "").prefix { $0.isNumber || $0 == "." }
        version = numbers.split(separator: ".").compactMap { Int($0) }
        mode = value("Mode: ").map(String.init)
        zxid = Zxid(rawValue: value("Zxid: 0x").flatMap { UInt64($0, radix: 16) } ?? 0)
        proposalByteCount = value("Proposal sizes last/min/max: ").flatMap { UInt64($0.prefix { $0 != "/" }) }
    }

    private static func ask(_ address: ServerAddress, tls: TLSSettings?) throws -> String {
        let socket = try BlockingSocket(host: address.host, port: address.port, milliseconds: milliseconds)
        let secure = try tls.map {
            try BlockingTLSClient($0, host: address.host, write: socket.send, read: socket.receive)
        }
        try secure?.send(Array("srvr".utf8)) ?? socket.send(Array("srvr".utf8))
        var bytes: [UInt8] = []
        while bytes.count < byteCountMax, let piece = try? secure?.receive() ?? socket.receive(), !piece.isEmpty {
            bytes += piece
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
