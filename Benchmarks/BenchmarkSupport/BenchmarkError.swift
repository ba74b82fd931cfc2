import Glibc

/// Why a measurement could not be made, or must not be believed. The message says what to do next.
package struct BenchmarkError: Error, CustomStringConvertible, Sendable {
    package var description: String
    /// The server holds its connections and gives no replies.
    package private(set) var isStall = false

    package init(_ description: String) { self.description = description }

    /// Another error, with what it has happened to. A stall stays one.
    package init(_ subject: String, _ cause: any Error) {
        description = "\(subject): \(cause)"
        isStall = (cause as? BenchmarkError)?.isStall == true
    }

    static func stall(_ description: String) -> BenchmarkError {
        var error = BenchmarkError(description)
        error.isStall = true
        return error
    }

    static func stall(seconds: UInt64, inFlightCount: Int) -> BenchmarkError {
        stall("no reply for \(seconds) seconds with \(inFlightCount) requests in flight")
    }

    /// A system call that failed, with its error in words.
    package static func system(_ call: String, _ subject: String, code: Int32 = errno) -> BenchmarkError {
        BenchmarkError("\(call) \(subject): \(String(cString: strerror(code))) (errno \(code))")
    }
}
