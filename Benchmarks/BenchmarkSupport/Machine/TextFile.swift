import Glibc

/// Reads and writes small text files, mainly in /proc.
enum TextFile {
    /// The whole text, or nil when the file cannot be read.
    static func read(_ path: String) -> String? {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return nil }
        defer { close(file) }
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 16384)
        while true {
            let got = chunk.withUnsafeMutableBytes { Glibc.read(file, $0.baseAddress, $0.count) }
            if got < 0 { return nil }
            if got == 0 { return String(decoding: bytes, as: UTF8.self) }
            bytes.append(contentsOf: chunk[0..<got])
        }
    }

    static func write(_ text: String, to path: String, isAppended: Bool = false, mode: mode_t = 0o600) throws {
        let file = open(path, O_WRONLY | O_CREAT | (isAppended ? O_APPEND : O_TRUNC) | O_CLOEXEC, mode)
        guard file >= 0 else { throw BenchmarkError.system("create", path) }
        defer { close(file) }
        let bytes = Array(text.utf8)
        let written = bytes.withUnsafeBytes { Glibc.write(file, $0.baseAddress, $0.count) }
        guard written == bytes.count else { throw BenchmarkError.system("write", path) }
    }

    /// Returns the number after `key` in a line of the form `key: number` or `key number`.
    static func number(_ key: String, in text: String) -> UInt64? {
        for line in text.split(separator: "\n") where line.hasPrefix(key) {
            let rest = line.dropFirst(key.count).drop { $0 == ":" || $0 == " " || $0 == "\t" }
            return UInt64(rest.prefix { $0.isNumber })
        }
        return nil
    }
}
