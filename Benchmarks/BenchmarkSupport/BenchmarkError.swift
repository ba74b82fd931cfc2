import Glibc

/// An error that prevents or invalidates a measurement. The message says what to do next.
package struct BenchmarkError: Error, CustomStringConvertible, Sendable {
    package var description: String
    /// True if the server keeps its connections open but has stopped replying.
    package private(set) var isStall = false

    /// A server closes the connection without a response in each of these cases.
    static let sessionRemedy =
        "check that the server is up and has a quorum, that its maxClientCnxns is high enough, and that --tls matches the"
        + " port and has any client certificate that it requires"

    package init(_ description: String) { self.description = description }

    /// Wraps `cause` and prefixes its message with `subject`. Preserves `isStall`.
    package init(_ subject: String, _ cause: any Error, remedy: String? = nil) {
        description = "\(subject): \(cause)" + (remedy.map { "; \($0)" } ?? "")
        isStall = (cause as? BenchmarkError)?.isStall == true
    }

    static func stall(_ description: String) -> BenchmarkError {
        var error = BenchmarkError(description)
        error.isStall = true
        return error
    }

    static func stall(seconds: UInt64, inFlightCount: Int) -> BenchmarkError {
        stall("no reply for \(seconds) seconds with \(requests(inFlightCount)) in flight")
    }

    /// - Parameter code: the `errno`, or 0 at the end of the stream.
    static func lost(_ connection: String, inFlightCount: Int, code: Int32) -> BenchmarkError {
        let reason = code == 0 ? "the server closed it" : String(cString: strerror(code))
        return BenchmarkError(
            "\(connection) was lost with \(requests(inFlightCount)) in flight: \(reason); check the server log")
    }

    private static func requests(_ count: Int) -> String { count == 1 ? "1 request" : "\(count) requests" }

    /// Returns the error for a failed system call, including the `strerror` text.
    package static func system(_ call: String, _ subject: String, code: Int32 = errno) -> BenchmarkError {
        BenchmarkError("\(call) \(subject): \(String(cString: strerror(code))) (errno \(code))")
    }
}
