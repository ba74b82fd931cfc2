internal import CPosix
internal import Glibc

/// An IPv4 or IPv6 address.
package struct HostAddress: Hashable, Sendable {
    /// 4 or 16 bytes, in network byte order.
    package var bytes: [UInt8]
    /// The IPv6 scope ID; 0 for none.
    package var scope: UInt32

    package init(bytes: [UInt8], scope: UInt32 = 0) {
        self.bytes = bytes
        self.scope = scope
    }

    /// Parses a numeric address. Returns nil for a host name.
    package init?(_ text: String) {
        var bytes = [UInt8](repeating: 0, count: 16)
        if unsafe inet_pton(AF_INET, text, &bytes) == 1 {
            self.init(bytes: Array(bytes.prefix(4)))
        } else if unsafe inet_pton(AF_INET6, text, &bytes) == 1 {
            self.init(bytes: bytes)
        } else {
            return nil
        }
    }

    /// Whether this is a loopback address: 127.0.0.0/8, its IPv4-mapped form, or ::1.
    package var isLoopback: Bool {
        if bytes.count == 4 { return bytes[0] == 127 }
        let isMapped = bytes.prefix(10).allSatisfy { $0 == 0 } && bytes[10] == 0xFF && bytes[11] == 0xFF
        return isMapped ? bytes[12] == 127 : bytes.dropLast().allSatisfy { $0 == 0 } && bytes[15] == 1
    }

    /// The configured address that means all addresses of both families, as in Java.
    package static let wildcard = "0.0.0.0"

    /// The address to bind for a configured host. The wildcard becomes `::` if the system has IPv6, and such a socket accepts
    /// IPv4 too.
    package static func listening(on host: String) -> String {
        guard host == wildcard else { return host }
        let probe = socket(AF_INET6, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard probe >= 0 else { return host }
        close(probe)
        return "::"
    }

    /// The text of an address as operators write it. A socket for both families reports IPv4 addresses in IPv6 form.
    package static func unmapped(_ text: String) -> String {
        text.hasPrefix("::ffff:") && text.contains(".") ? String(text.dropFirst("::ffff:".count)) : text
    }

    /// The reason why a host name could not be resolved.
    package struct Unknown: Error, Hashable, Sendable, CustomStringConvertible {
        package var description: String

        package init(_ description: String) { self.description = description }
    }

    /// The maximum number of addresses returned for one name.
    private static let countMax = 16

    /// Resolves a host name to its addresses, in order of preference. May block for seconds if a name server does not
    /// respond.
    package static func lookUp(_ name: String) throws(Unknown) -> [HostAddress] {
        var found = [aviary_address](repeating: aviary_address(), count: countMax)
        let count = unsafe found.withUnsafeMutableBufferPointer { places in
            unsafe aviary_look_up(name, places.baseAddress, Int32(places.count))
        }
        guard count >= 0 else { throw Unknown(unsafe String(cString: aviary_look_up_error(count))) }
        return found.prefix(Int(count)).map { address in
            let bytes = unsafe withUnsafeBytes(of: address.bytes) { unsafe [UInt8]($0) }
            return HostAddress(bytes: Array(bytes.prefix(Int(address.count))), scope: address.scope)
        }
    }
}
