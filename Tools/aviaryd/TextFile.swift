import Glibc
import TypedText

/// Why a text file could not be read.
struct TextFileError: Error {
    var reason: String
}

/// Reads small text files in full.
enum TextFile {
    /// - Throws: the errors of `bytes`, or if the file is not UTF-8.
    static func read(_ path: String) throws(TextFileError) -> String {
        let bytes = try bytes(path)
        do { return try String(typed: bytes) } catch { throw TextFileError(reason: "\(error)") }
    }

    /// - Throws: if it cannot be opened, is not a file, or is larger than a megabyte.
    static func bytes(_ path: String) throws(TextFileError) -> [UInt8] {
        guard let file = fopen(path, "re") else { throw TextFileError(reason: String(cString: strerror(errno))) }
        defer { fclose(file) }
        var bytes: [UInt8] = []
        var block = [UInt8](repeating: 0, count: 65_536)
        while true {
            let count = fread(&block, 1, block.count, file)
            bytes += block[..<count]
            if count < block.count { break }
            guard bytes.count <= 1 << 20 else { throw TextFileError(reason: "it is larger than a megabyte") }
        }
        guard ferror(file) == 0 else { throw TextFileError(reason: String(cString: strerror(errno))) }
        return bytes
    }
}
