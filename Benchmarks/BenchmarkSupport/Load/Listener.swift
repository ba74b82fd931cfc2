import Glibc

/// A listening socket on 127.0.0.1. It closes when the value is destroyed.
final class Listener {
    let descriptor: Int32
    private(set) var port: UInt16 = 0

    /// Port 0 selects a free port.
    init(port: UInt16 = 0) throws {
        let wanted = Endpoint(loopbackPort: port)
        descriptor = try wanted.makeSocket()
        var one: Int32 = 1
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &one, 4)
        var address = sockaddr()
        var length = socklen_t(MemoryLayout<sockaddr>.size)
        guard wanted.apply(bind, to: descriptor), listen(descriptor, 4096) == 0,
            getsockname(descriptor, &address, &length) == 0
        else { throw BenchmarkError.system("listen on", "127.0.0.1:\(port)") }
        self.port = UInt16(bigEndian: unsafeBitCast(address, to: sockaddr_in.self).sin_port)
    }

    deinit { close(descriptor) }

    /// Waits for the next connection.
    func accept() throws -> Socket {
        let accepted = Glibc.accept(descriptor, nil, nil)
        if accepted < 0, errno == EINTR || errno == ECONNABORTED { return try accept() }
        guard accepted >= 0 else { throw BenchmarkError.system("accept on", "127.0.0.1:\(port)") }
        _ = fcntl(accepted, F_SETFD, FD_CLOEXEC)
        return Socket(adopting: accepted)
    }

    /// Returns `count` distinct ports that were free during the call.
    static func freePorts(_ count: Int) throws -> [UInt16] { try (0..<count).map { _ in try Listener() }.map(\.port) }
}
