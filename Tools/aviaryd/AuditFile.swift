import Glibc
import Synchronization

/// The file of the audit log. It is opened anew each second in which it is written, so that it can be rotated by renaming it.
final class AuditFile: Sendable {
    private let path: String
    private let opened: Mutex<(descriptor: Int32, second: time_t)>

    init(_ path: String) throws(StartFailure) {
        let descriptor = Self.open(path)
        guard descriptor >= 0 else {
            throw StartFailure(
                .configuration, "\(path): aviary.auditFile cannot be written: \(String(cString: strerror(errno)))")
        }
        self.path = path
        opened = Mutex((descriptor, time(nil)))
    }

    private static func open(_ path: String) -> Int32 {
        Glibc.open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK, 0o600)
    }

    /// - Returns: false if the file has not taken it: then it must go elsewhere.
    func append(line: String) -> Bool {
        let bytes = Array((line + "\n").utf8)
        return opened.withLock { file in
            if file.second != time(nil) {
                close(file.descriptor)
                file = (Self.open(path), time(nil))
            }
            return write(file.descriptor, bytes, bytes.count) == bytes.count
        }
    }
}
