import Glibc

/// Writes a line of progress or an error message to standard error.
func say(_ text: String) {
    var line = text + "\n"
    line.withUTF8 { bytes in
        // A failure is ignored, because there is nowhere else to report it.
        _ = Glibc.write(STDERR_FILENO, bytes.baseAddress, bytes.count)
    }
}

/// Says how far something is, on standard error: not in its first two seconds, and every two seconds from then on, with its
/// rate and the time that is left.
struct ProgressLines {
    private let begun = ContinuousClock.now
    private var last = ContinuousClock.now

    /// - Parameters:
    ///   - what: made only when it is said.
    ///   - total: nil if nobody knows it.
    ///   - things: what is counted, if it is not bytes.
    mutating func note(_ what: @autoclosure () -> String, _ done: UInt64, of total: UInt64?, _ things: String? = nil) {
        let now = ContinuousClock.now
        guard now - last >= .seconds(2) else { return }
        last = now
        let rate = Double(done) / ((now - begun) / .seconds(1))
        func amount(_ number: UInt64) -> String { things.map { "\(number) \($0)" } ?? size(number) }
        var text = "\(what()): \(amount(done))"
        if let total, total > 0 { text += " of \(amount(total)), \(min(done, total) * 100 / total) %" }
        text += ", \(amount(UInt64(rate))) a second"
        if let total, done < total, rate > 0 { text += ", \(Int(Double(total - done) / rate) + 1) s left" }
        say(text)
    }
}

/// Escapes control characters in user data, so that it prints safely on one terminal line.
func shown(_ bytes: some Collection<UInt8>) -> String {
    // Fast path for printable ASCII.
    if bytes.allSatisfy({ (0x20..<0x7F).contains($0) }) { return String(decoding: bytes, as: UTF8.self) }
    var text = ""
    for scalar in String(decoding: bytes, as: UTF8.self).unicodeScalars {
        switch scalar.properties.generalCategory {
        case .control, .format, .lineSeparator, .paragraphSeparator: text += scalar.escaped(asASCII: true)
        default: text.unicodeScalars.append(scalar)
        }
    }
    return text
}

/// Formats a byte count with a binary unit, such as "1.5 MiB".
func size(_ byteCount: some BinaryInteger) -> String {
    var (value, unit) = (Double(byteCount), 0)
    let units = ["B", "KiB", "MiB", "GiB", "TiB"]
    while value >= 1_024, unit < units.count - 1 { (value, unit) = (value / 1_024, unit + 1) }
    let tenths = Int((value * 10).rounded())
    return unit == 0 || tenths >= 1_000
        ? "\(tenths / 10) \(units[unit])" : "\(tenths / 10).\(tenths % 10) \(units[unit])"
}

/// Formats a zxid or session ID as ZooKeeper's tools do.
func hexadecimal(_ number: UInt64) -> String { "0x" + String(number, radix: 16) }

/// A buffered line writer for standard output.
struct LineBuffer {
    private var bytes: [UInt8] = []
    /// False once the reader has closed the pipe.
    private(set) var isOpen = true

    /// A closed pipe (`aviaryctl ... | head`) must not kill the process before it has cleaned up.
    private static let ignoresBrokenPipes: Void = { signal(SIGPIPE, SIG_IGN) }()

    init() { Self.ignoresBrokenPipes }

    /// - Returns: false once the reader has closed the pipe.
    mutating func add(_ line: String) -> Bool {
        bytes += line.utf8
        bytes.append(UInt8(ascii: "\n"))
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
                say("aviaryctl: cannot write to standard output: \(String(cString: strerror(errno)))")
                exit(73)
            }
        }
        bytes.removeAll(keepingCapacity: true)
    }
}
