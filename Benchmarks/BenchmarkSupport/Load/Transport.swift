internal import CBenchmark
import Glibc

/// A plaintext or TLS connection whose methods return results and set `errno` like `send` and `recv`. It does not close
/// itself.
struct Transport {
    let descriptor: Int32
    var tls: OpaquePointer?

    @inline(__always)
    func send(_ start: UnsafeRawPointer?, _ count: Int) -> Int {
        guard let tls else { return Glibc.send(descriptor, start, count, Int32(MSG_NOSIGNAL)) }
        return benchmark_tls_send(tls, start, count)
    }

    @inline(__always)
    func receive(_ start: UnsafeMutableRawPointer?, _ count: Int) -> Int {
        guard let tls else { return recv(descriptor, start, count, 0) }
        return benchmark_tls_receive(tls, start, count)
    }

    /// The negotiated TLS version and cipher, or nil for plaintext.
    var agreement: String? {
        tls.map { "\(String(cString: benchmark_tls_version($0))) \(String(cString: benchmark_tls_cipher($0)))" }
    }

    func close() {
        if let tls { benchmark_tls_free(tls) }
        Glibc.close(descriptor)
    }
}
