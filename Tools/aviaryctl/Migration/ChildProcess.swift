import Glibc
import PosixIO
import ReplicaEngine
import SystemPackage

/// A program in its own session, so that Ctrl-C does not reach it. Its input closes when this object is released.
final class ChildProcess {
    static let ownProgram = FilePath("/proc/self/exe").followingLink().string

    /// Connected to the program's standard input.
    let socket: Int32
    /// A file instead of a pipe, because a server that the program starts may inherit it.
    private let log: UnsafeMutablePointer<FILE>
    private var id: pid_t = 0
    private var status: Int32?

    /// `POSIX_SPAWN_SETSID`
    private static let newSessionFlag: Int32 = 0x80

    /// - Parameter isInteractive: whether standard output also goes to `socket`, instead of to `output`.
    init(_ arguments: [String], isInteractive: Bool = false) throws {
        var ends: [Int32] = [-1, -1]
        guard socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends) == 0,
            let log = tmpfile(), fcntl(fileno(log), F_SETFD, FD_CLOEXEC) == 0
        else { throw EngineError(.stopped, "cannot create a file in /tmp: \(Errno(rawValue: errno))") }
        defer { close(ends[1]) }
        socket = ends[0]
        self.log = log
        try spawn(arguments, descriptors: [ends[1], isInteractive ? ends[1] : fileno(log), fileno(log)])
    }

    /// Runs an operator's shell command, with the variable `host`.
    convenience init(shell command: String, host: String, isInteractive: Bool = false) throws {
        try self.init(["env", "host=\(host)", "sh", "-c", command], isInteractive: isInteractive)
    }

    deinit {
        close(socket)
        fclose(log)
    }

    private func spawn(_ arguments: [String], descriptors: [Int32]) throws {
        var actions = posix_spawn_file_actions_t()
        var attributes = posix_spawnattr_t()
        posix_spawn_file_actions_init(&actions)
        posix_spawnattr_init(&attributes)
        let words = arguments.map { strdup($0) }
        defer {
            posix_spawn_file_actions_destroy(&actions)
            posix_spawnattr_destroy(&attributes)
            for word in words { free(word) }
        }
        for (target, source) in descriptors.enumerated() {
            posix_spawn_file_actions_adddup2(&actions, source, Int32(target))
        }
        var signals = sigset_t()
        posix_spawnattr_setsigmask(&attributes, &signals)
        sigfillset(&signals)
        posix_spawnattr_setsigdefault(&attributes, &signals)
        posix_spawnattr_setflags(
            &attributes, Int16(Self.newSessionFlag | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF))
        let code = posix_spawnp(&id, arguments[0], &actions, &attributes, words + [nil], environ)
        if code != 0 { throw EngineError(.stopped, "cannot run \(arguments[0]): \(Errno(rawValue: code))") }
    }

    /// The last 64 KiB that the program has printed.
    var output: String {
        var bytes = [UInt8](repeating: 0, count: 1 << 16)
        let count = pread(fileno(log), &bytes, bytes.count, max(lseek(fileno(log), 0, SEEK_CUR) - bytes.count, 0))
        return String(decoding: bytes.prefix(max(count, 0)), as: UTF8.self)
    }

    /// The end of `output`, for a message.
    var lastLines: String {
        String(output.split(whereSeparator: \.isNewline).suffix(4).joined(separator: "; ").suffix(2_000))
    }

    /// Returns whether the program has ended.
    @discardableResult
    func wait(for limit: Duration) -> Bool {
        let end = ContinuousClock.now + limit
        while status == nil {
            var found: Int32 = -1
            if waitpid(id, &found, WNOHANG) != 0 {
                status = found
            } else if .now >= end {
                return false
            } else {
                usleep(5_000)
            }
        }
        return true
    }

    /// Kills the program and its process group.
    func kill() {
        if status == nil { Glibc.kill(-id, SIGKILL) }
        wait(for: .seconds(10))
    }

    /// Closes the program's input, and returns its output. Throws unless it succeeds in time.
    @discardableResult
    func finish(_ name: String, within limit: Duration) throws -> String {
        shutdown(socket, Int32(SHUT_WR))
        guard wait(for: limit) else {
            kill()
            throw EngineError(.stopped, "\(name) did not end within \(limit.components.seconds) s")
        }
        guard let status, status != 0 else { return output }
        let cause = status & 0x7F == 0 ? "status \(status >> 8)" : "signal \(status & 0x7F)"
        throw EngineError(.stopped, "\(name) failed with \(cause)" + (lastLines.isEmpty ? "" : ": \(lastLines)"))
    }
}
