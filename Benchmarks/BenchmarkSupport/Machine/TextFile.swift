import Glibc

/// Reads and writes small text files, mainly in /proc.
package enum TextFile {
    /// The whole text, or nil when the file cannot be read.
    static func read(_ path: String) -> String? { bytes(path).map { String(decoding: $0, as: UTF8.self) } }

    /// The undecoded text. Returns nil and sets `errno` when the file cannot be read.
    package static func bytes(_ path: String) -> [UInt8]? {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return nil }
        defer { close(file) }
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 16384)
        while true {
            let got = chunk.withUnsafeMutableBytes { Glibc.read(file, $0.baseAddress, $0.count) }
            if got < 0 { return nil }
            if got == 0 { return bytes }
            bytes.append(contentsOf: chunk[0..<got])
        }
    }

    static func write(_ text: String, to path: String, isAppended: Bool = false, mode: mode_t = 0o600) throws {
        let file = open(path, O_WRONLY | O_CREAT | (isAppended ? O_APPEND : O_TRUNC) | O_CLOEXEC, mode)
        guard file >= 0 else { throw BenchmarkError.system("create", path) }
        defer { close(file) }
        guard Glibc.write(file, text, text.utf8.count) == text.utf8.count else {
            throw BenchmarkError.system("write", path)
        }
    }

    /// Returns the first line of a file, or nil if it has none.
    static func line(_ path: String) -> Substring? { read(path)?.split(separator: "\n").first }

    /// Returns the value in the first line of the form `key: value` or `key value`.
    static func value(_ key: String, in text: String) -> Substring? {
        text.split(separator: "\n").first { $0.hasPrefix(key) }?.dropFirst(key.count).drop { ": \t".contains($0) }
    }

    /// Returns the number with which such a value starts, or 0.
    static func number(_ key: String, in text: String) -> UInt64 {
        value(key, in: text).flatMap { UInt64($0.prefix(while: \.isNumber)) } ?? 0
    }
}
