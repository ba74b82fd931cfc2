public import AviaryCommon

/// The address of a server's client port.
public struct ServerAddress: Hashable, Sendable, CustomStringConvertible {
    /// The host name or IP address.
    public var host: String
    /// The client port.
    public var port: Int

    /// Creates an address. The default port is 2181.
    public init(_ host: String, port: Int = 2_181) {
        self.host = host
        self.port = port
    }

    /// The address in the format of a connect string.
    public var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }

    /// Parses a ZooKeeper connect string without a chroot: a comma-separated list of `host:port`. An IPv6 address with
    /// a port must be in brackets.
    ///
    /// - Throws: `AviaryError`: `badArguments`, quoting the invalid entry.
    public static func parse(_ text: String) throws(AviaryError) -> [ServerAddress] {
        var addresses: [ServerAddress] = []
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            let part = part.trimmingPrefix { $0 == " " }
            guard let address = ServerAddress(part: part) else {
                throw AviaryError(
                    .badArguments, "invalid server address \"\(part)\": expected a comma-separated list of host:port")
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
