import Glibc

/// An IPv4 or IPv6 socket address.
struct Endpoint: Sendable, Equatable {
    private let family: Int32
    private let bytes: [UInt8]

    init(loopbackPort port: UInt16) {
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = port.bigEndian
        address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
        family = AF_INET
        bytes = withUnsafeBytes(of: address) { Array($0) }
    }

    private init(_ entry: addrinfo) {
        family = entry.ai_family
        bytes = Array(UnsafeRawBufferPointer(start: entry.ai_addr, count: Int(entry.ai_addrlen)))
    }

    /// Resolves a name or a numeric address. The result is not empty.
    static func all(host: String, port: UInt16) throws -> [Endpoint] {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        let code = getaddrinfo(host, "\(port)", &hints, &list)
        guard code == 0, let list else {
            throw BenchmarkError("cannot resolve \(host): \(String(cString: gai_strerror(code))); check the host name")
        }
        defer { freeaddrinfo(list) }
        return sequence(first: list) { $0.pointee.ai_next }.map { Endpoint($0.pointee) }
    }

    func makeSocket() throws -> Int32 {
        let descriptor = socket(family, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { throw BenchmarkError.system("create", "a socket") }
        return descriptor
    }

    /// Passes this address to `connect` or `bind`. Returns false and sets `errno` on failure.
    func apply(_ call: (Int32, UnsafePointer<sockaddr>?, socklen_t) -> Int32, to descriptor: Int32) -> Bool {
        bytes.withUnsafeBytes {
            call(descriptor, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count)) == 0
        }
    }
}
