import Glibc

/// Measures a loopback TCP round trip between two otherwise idle threads, which is a lower bound for any server's
/// latency.
package enum LoopbackBaseline {
    static let messageByteCount = 128

    package static func measure(nanoseconds: UInt64) throws -> LatencyHistogram {
        let (listener, port) = try Listener.open(port: 0)
        defer { close(listener) }
        let echo = try WorkerThread {
            let descriptor = accept(listener, nil, nil)
            guard descriptor >= 0 else { return }
            Socket.disableDelay(descriptor)
            let bytes = UnsafeMutableRawPointer.allocate(byteCount: messageByteCount, alignment: 16)
            while true {
                let got = recv(descriptor, bytes, messageByteCount, 0)
                if got <= 0 || send(descriptor, bytes, got, Int32(MSG_NOSIGNAL)) != got { break }
            }
            bytes.deallocate()
            close(descriptor)
        }
        var histogram = LatencyHistogram()
        do {
            let socket = try Socket(connectingTo: ServerAddress(host: "127.0.0.1", port: port))
            let message = [UInt8](repeating: 7, count: messageByteCount)
            try histogram.record(for: nanoseconds) {
                try socket.sendAll(message)
                _ = try socket.receive(exactly: messageByteCount)
            }
        }
        echo.join()
        return histogram
    }
}

/// Opens listening sockets on 127.0.0.1.
enum Listener {
    /// Returns a listening socket and its port. Port 0 selects a free port. The caller closes the socket.
    static func open(port: UInt16) throws -> (descriptor: Int32, port: UInt16) {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        var one: Int32 = 1
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &one, 4)
        var address = try ServerAddress(host: "127.0.0.1", port: port).socketAddress()
        var length = socklen_t(MemoryLayout<sockaddr_in>.size)
        let code = withUnsafeMutablePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(descriptor, $0, length) == 0 && listen(descriptor, 1024) == 0
                    && getsockname(descriptor, $0, &length) == 0 ? 0 : errno
            }
        }
        guard code == 0 else {
            close(descriptor)
            throw BenchmarkError.system("listen on", "127.0.0.1:\(port)", code: code)
        }
        return (descriptor, UInt16(bigEndian: address.sin_port))
    }

    /// Returns `count` distinct ports that were free during the call.
    static func freePorts(_ count: Int) throws -> [UInt16] {
        let opened = try (0..<count).map { _ in try open(port: 0) }
        for one in opened { close(one.descriptor) }
        return opened.map(\.port)
    }
}
