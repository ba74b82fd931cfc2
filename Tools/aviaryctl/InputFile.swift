import SystemPackage

/// Reads a small file, a pipe or a file under `/proc` to its end.
enum InputFile {
    /// - Parameter path: `-` for standard input.
    /// - Throws: an `Errno`.
    static func bytes(of path: String, byteCountMax: Int = 1 << 26) throws -> [UInt8] {
        let file = path == "-" ? .standardInput : try FileDescriptor.open(path, .readOnly, options: .closeOnExec)
        defer { if path != "-" { try? file.close() } }
        var bytes: [UInt8] = []
        var piece = [UInt8](repeating: 0, count: 1 << 16)
        while case let count = try piece.withUnsafeMutableBytes({ try file.read(into: $0) }), count > 0 {
            bytes += piece[..<count]
            if bytes.count > byteCountMax { throw Errno.fileTooLarge }
        }
        return bytes
    }
}
