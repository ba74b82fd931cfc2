public import AviaryCommon

/// Where a server listens.
public struct ServerAddress: Hashable, Sendable, CustomStringConvertible {
    /// A name, or an address.
    public var host: String
    /// The port for clients.
    public var port: Int

    /// Port 2181 unless another one is named.
    public init(_ host: String, port: Int = 2_181) {
        self.host = host
        self.port = port
    }

    /// As it stands in a connect string.
    public var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }

    /// Reads ZooKeeper's connect string: `host:port` with commas between; an IPv6 address with a port is in brackets.
    ///
    /// - Throws: `AviaryError`: `badArguments`, with the part that is none.
    public static func parse(_ text: String) throws(AviaryError) -> [ServerAddress] {
        var addresses: [ServerAddress] = []
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            let part = part.trimmingPrefix { $0 == " " }
            guard let address = ServerAddress(part: part) else {
                throw AviaryError(
                    .badArguments, "\"\(part)\" is no server: name host:port, with commas between several")
            }
            addresses.append(address)
        }
        return addresses
    }

    private init?(part: Substring) {
        var (host, port) = (part, Substring("2181"))
        if part.first == "[" {
            guard let end = part.firstIndex(of: "]") else { return nil }
            host = part[part.index(after: part.startIndex)..<end]
            let rest = part[part.index(after: end)...]
            if !rest.isEmpty {
                guard rest.first == ":" else { return nil }
                port = rest.dropFirst()
            }
        } else if part.count(where: { $0 == ":" }) == 1, let colon = part.firstIndex(of: ":") {
            (host, port) = (part[..<colon], part[part.index(after: colon)...])
        }
        let isPlain = host.utf8.allSatisfy { $0 > 0x20 && $0 != 0x7F && $0 != UInt8(ascii: "/") }
        guard !host.isEmpty, isPlain, let number = Int(port), (1...65_535).contains(number) else { return nil }
        self.init(String(host), port: number)
    }
}
