import Glibc
import ToolOutput

/// The login that owns a replayed tree if the user gives none. A recording holds production data, so no other client may read it.
///
/// While a running server has the tree, a file in the current directory holds the login. Without it, only a superuser could
/// delete the tree of a killed run.
final class ReplayLogin {
    private let isNeeded: Bool
    private let credentials: String
    private let file: String
    private var isSaved = false
    /// Whether a running server has received any of the tree.
    var hasTree = false

    init(isNeeded: Bool) {
        self.isNeeded = isNeeded
        var random = SystemRandomNumberGenerator()
        let user = "aviary-replay-" + String(random.next() >> 16 | 1 << 47, radix: 16)
        credentials = "\(user):" + String(random.next() as UInt128, radix: 16)
        file = user + ".login"
    }

    func added(to address: ServerAddress) -> ServerAddress {
        var address = address
        if isNeeded, address.logins.isEmpty { address.logins = [credentials] }
        return address
    }

    func save() throws {
        guard isNeeded, !isSaved else { return }
        let descriptor = open(file, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        defer { if descriptor >= 0 { close(descriptor) } }
        guard descriptor >= 0, write(descriptor, credentials + "\n", credentials.utf8.count + 1) > 0 else {
            throw BenchmarkError(
                "cannot create \(file): \(String(cString: strerror(errno))); run in a writable directory, or pass --login"
            )
        }
        isSaved = true
    }

    /// Deletes the file, unless a tree remains.
    func finish(leavesTree: Bool) {
        guard isSaved else { return }
        guard !leavesTree else { return printError("note: to read or delete the replayed tree, pass --login \(file)") }
        unlink(file)
    }
}
