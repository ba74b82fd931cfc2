import ArgumentParser
import CoreTypes
import Glibc
import ReplicaEngine
import ToolOutput

/// Escapes control characters in user data, so that it prints safely on one terminal line.
func shown(_ bytes: some Collection<UInt8>) -> String { String(decoding: bytes, as: UTF8.self).printable() }

/// Formats a zxid or session ID as ZooKeeper's tools do.
func hexadecimal(_ number: UInt64) -> String { "0x" + String(number, radix: 16) }

/// Prints a line. This hides `Swift.print`, which ignores a failed write, so that a command never succeeds without its
/// output.
func print(_ line: some CustomStringConvertible) {
    var output = LineBuffer()
    output.write(Array("\(line)\n".utf8))
}

/// A buffered line writer for standard output.
struct LineBuffer {
    private var bytes: [UInt8] = []
    /// Whether standard output still accepts data. False once the reading process has closed the pipe.
    private(set) var isOpen = true

    /// Ignores SIGPIPE, once per process. Otherwise a closed pipe (`aviaryctl ... | head`) would kill the process
    /// before it has cleaned up.
    private static let ignoresBrokenPipes: Void = { signal(SIGPIPE, SIG_IGN) }()

    init() { Self.ignoresBrokenPipes }

    /// Buffers one line for standard output.
    ///
    /// - Returns: false once the reading process has closed the pipe, so that the caller can stop.
    mutating func add(_ line: String) -> Bool { append(line + "\n") }

    /// Like `add`, without a line end.
    mutating func append(_ text: String) -> Bool {
        bytes += text.utf8
        if bytes.count >= 1 << 16 { flush() }
        return isOpen
    }

    /// Writes raw bytes after any buffered lines.
    mutating func write(_ data: [UInt8]) {
        bytes += data
        flush()
    }

    mutating func flush() {
        var rest = bytes[...]
        while !rest.isEmpty, isOpen {
            let written = rest.withUnsafeBytes { Glibc.write(STDOUT_FILENO, $0.baseAddress, $0.count) }
            if written > 0 {
                rest = rest.dropFirst(written)
            } else if errno == EPIPE {
                isOpen = false
            } else if errno != EINTR {
                printError("aviaryctl: cannot write to standard output: \(String(cString: strerror(errno)))")
                exit(73)
            }
        }
        bytes.removeAll(keepingCapacity: true)
    }
}

extension ExitCode {
    /// Prints an error message, and returns this exit code for the caller to throw.
    func printing(_ message: String) -> ExitCode {
        printError("aviaryctl: \(message)")
        return self
    }
}

/// Runs `body`. If it throws an engine error, prints that error and throws its exit code.
func exitingOnEngineError<Value>(_ body: () throws -> Value) throws -> Value {
    do {
        return try body()
    } catch let error as EngineError {
        throw ExitCode(error).printing("\(error)")
    }
}
