import Glibc
import PosixIO
import SystemPackage

/// A TCP connection with blocking calls, which throw an `Errno`. It is closed when it is released.
final class BlockingSocket {
    private var descriptor: Int32 = -1

    /// Tries each address of a host, for at most `milliseconds`.
    init(host: String, port: Int, milliseconds: Int) throws {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var first: UnsafeMutablePointer<addrinfo>?
        let code = getaddrinfo(host, "\(port)", &hints, &first)
        guard code == 0, let first else { throw HostAddress.Unknown(String(cString: gai_strerror(code))) }
        defer { freeaddrinfo(first) }
        var failure = Errno.hostIsDown
        for candidate in sequence(first: first.pointee, next: { $0.ai_next?.pointee }) {
            descriptor = socket(candidate.ai_family, candidate.ai_socktype, candidate.ai_protocol)
            // The send timeout also limits connect.
            setTimeout(milliseconds: milliseconds)
            if connect(descriptor, candidate.ai_addr, candidate.ai_addrlen) == 0 { return }
            if failure != .connectionRefused { failure = Self.failure }
            close(exchange(&descriptor, with: -1))
        }
        throw failure
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    private static var failure: Errno { errno == EINPROGRESS || errno == EAGAIN ? .timedOut : Errno(rawValue: errno) }

    func setTimeout(milliseconds: Int) {
        var timeout = timeval(tv_sec: milliseconds / 1_000, tv_usec: milliseconds % 1_000 * 1_000)
        for option in [SO_SNDTIMEO, SO_RCVTIMEO] {
            setsockopt(descriptor, SOL_SOCKET, option, &timeout, socklen_t(MemoryLayout<timeval>.size))
        }
    }

    func send(_ bytes: [UInt8]) throws {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL)) }
            if count < 0, errno != EINTR { throw Self.failure }
            rest = rest.dropFirst(max(count, 0))
        }
    }

    /// Whether input arrives, or the peer closes the connection, within this time.
    func waitForInput(milliseconds: Int) -> Bool {
        var request = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        return poll(&request, 1, Int32(milliseconds)) > 0
    }

    /// Returns no bytes at the end of the stream.
    func receive() throws -> [UInt8] {
        try [UInt8](unsafeUninitializedCapacity: 65_536) { buffer, count in
            var found: Int
            repeat { found = recv(descriptor, buffer.baseAddress, buffer.count, 0) } while found < 0 && errno == EINTR
            if found < 0 { throw Self.failure }
            count = found
        }
    }
}
