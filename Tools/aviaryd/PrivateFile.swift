import Glibc

/// Reads small secret files that only their owner, or root and this process's group, may read.
enum PrivateFile {
    /// - Throws: if the file is unreadable, is not a regular file, is accessible to other users, or is longer than
    ///   `byteCountMax`.
    static func read(_ path: String, byteCountMax: Int) throws(TextFileError) -> [UInt8] {
        // Open without blocking, because opening a named pipe would otherwise wait for a writer.
        let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { throw TextFileError(reason: String(cString: strerror(errno))) }
        defer { close(descriptor) }
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw TextFileError(reason: String(cString: strerror(errno))) }
        guard status.st_mode & S_IFMT == S_IFREG else { throw TextFileError(reason: "it is not a regular file") }
        // Also accept a root-owned, group-readable file. Container orchestrators mount secrets that way, and this
        // process cannot change their mode.
        let isMounted = status.st_uid == 0 && geteuid() != 0 && status.st_mode & 0o037 == 0
        guard status.st_mode & 0o077 == 0 || isMounted else {
            let mode = String(status.st_mode & 0o777, radix: 8)
            throw TextFileError(reason: "other users can access it (mode 0\(mode)): run chmod 600 \(path)")
        }
        var bytes = [UInt8](repeating: 0, count: byteCountMax + 1)
        var count = 0
        while count < bytes.count {
            let more = bytes.withUnsafeMutableBytes { buffer in
                Glibc.read(descriptor, buffer.baseAddress.map { $0 + count }, buffer.count - count)
            }
            if more < 0 && errno == EINTR { continue }
            guard more >= 0 else { throw TextFileError(reason: String(cString: strerror(errno))) }
            if more == 0 { break }
            count += more
        }
        guard count <= byteCountMax else { throw TextFileError(reason: "it is longer than \(byteCountMax) bytes") }
        return Array(bytes[..<count])
    }
}
