import Gateway
import NIOCore
import PosixIO

extension SocketAddress {
    /// The 4 or 16 bytes of an IP address; empty for a Unix domain socket. An IPv4-mapped IPv6 address, as a dual-stack
    /// socket reports it, yields its 4 bytes.
    var addressBytes: [UInt8] {
        // The offsets of the address in `sockaddr_in` and `sockaddr_in6`.
        let range: Range<Int>
        switch self {
        case .v4: range = 4..<8
        case .v6: range = 8..<24
        case .unixDomainSocket: return []
        }
        let bytes = withSockAddr { address, byteCount in
            Array(UnsafeRawBufferPointer(start: UnsafeRawPointer(address), count: byteCount)[range])
        }
        let mapped: [UInt8] = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xFF, 0xFF]
        return bytes.count == 16 && bytes.starts(with: mapped) ? Array(bytes[12...]) : bytes
    }
}

extension ClientAddress {
    init(_ address: SocketAddress?) {
        self.init(
            bytes: address?.addressBytes ?? [], ip: HostAddress.unmapped(address?.ipAddress ?? ""),
            port: address.map { $0.port ?? 0 })
    }
}
