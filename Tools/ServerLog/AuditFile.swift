import Glibc
import Synchronization
package import SystemPackage

/// The audit log's file. It is reopened in each second in which it is written, so it can be rotated by renaming.
package final class AuditFile: Sendable {
    private let path: String
    private let opened: Mutex<(descriptor: Int32, second: time_t)>

    package init(_ path: String) throws(Errno) {
        let descriptor = Self.open(path)
        guard descriptor >= 0 else { throw Errno(rawValue: errno) }
        self.path = path
        opened = Mutex((descriptor, time(nil)))
    }

    private static func open(_ path: String) -> Int32 {
        Glibc.open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK, 0o600)
    }

    /// Appends lines to the audit log, and waits while the file is a full pipe.
    ///
    /// - Returns: the lines that were not written whole. The caller must log them elsewhere.
    func append(_ lines: [UInt8]) -> ArraySlice<UInt8> {
        let count = opened.withLock { file in
            if file.second != time(nil) {
                close(file.descriptor)
                file = (Self.open(path), time(nil))
            }
            return LineQueue.write(lines, to: file.descriptor)
        }
        return lines[(lines[..<count].lastIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? 0)...]
    }
}
