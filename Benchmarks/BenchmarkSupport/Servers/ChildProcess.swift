internal import CBenchmark
import Glibc
import ToolOutput

/// A child process that writes its output to a file and never outlives this tool.
final class ChildProcess {
    /// Invariant: above 0.
    let process: Int32
    private let command: [String]
    let logPath: String
    private var hasEnded = false
    /// The signal that ended the process, or 0. `kill` does not set it.
    private var fatalSignal: Int32 = 0

    /// Starts a program, given by its path and arguments, and appends its output to `logPath`. Call it from the main thread.
    init(_ command: [String], logPath: String) throws {
        self.command = command
        self.logPath = logPath
        let log = open(logPath, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
        guard log >= 0 else { throw BenchmarkError.system("create", logPath) }
        defer { close(log) }
        var words = command.map { strdup($0) } + [nil]
        defer { for word in words { free(word) } }
        let started = benchmark_spawn(command[0], &words, log)
        // Throw before the last property is initialized, so that `deinit` does not run. Killing PID -1 would kill every
        // process of the user.
        guard started > 0 else { throw BenchmarkError.system("start", command[0]) }
        process = started
    }

    deinit { kill() }

    /// Starts the same command again.
    func relaunched() throws -> ChildProcess { try ChildProcess(command, logPath: logPath) }

    /// Returns the path of a program found in `PATH`. The error names the Debian `package` that provides it.
    static func find(_ name: String, package: String) throws -> String {
        let folders = (getenv("PATH").map { String(cString: $0) } ?? "/usr/bin").split(separator: ":")
        let paths: [String] = folders.map { "\($0)/\(name)" }
        guard let path = paths.first(where: { access($0, X_OK) == 0 }) else {
            throw BenchmarkError("\(name) not found in PATH; run apt-get install \(package)")
        }
        return path
    }

    /// Runs a program to completion, and throws unless it exits with status 0.
    static func run(_ path: String, _ arguments: [String], logPath: String) throws {
        let child = try ChildProcess([path] + arguments, logPath: logPath)
        var status: Int32 = -1
        child.hasEnded = waitpid(child.process, &status, 0) == child.process
        guard status == 0 else { throw BenchmarkError("\(path) failed; last output:\n\(child.outputTail)") }
    }

    /// True as long as the program runs.
    var isRunning: Bool {
        var status: Int32 = 0
        if !hasEnded, waitpid(process, &status, WNOHANG) == process {
            hasEnded = true
            fatalSignal = status & 0x7f
        }
        return !hasEnded
    }

    /// Sends SIGKILL and waits for the process to exit.
    func kill() {
        guard isRunning else { return }
        Glibc.kill(process, SIGKILL)
        waitpid(process, nil, 0)
        hasEnded = true
    }

    /// Sends SIGTERM and waits for the process to exit. Kills it after `seconds`.
    func terminate(seconds: Double = 20) {
        guard isRunning else { return }
        Glibc.kill(process, SIGTERM)
        let end = monotonicNanoseconds() + UInt64(seconds * 1e9)
        while isRunning && monotonicNanoseconds() < end { usleep(2000) }
        if isRunning {
            ProgressReporter.step(
                "the server with PID \(process) did not exit within \(seconds) s of SIGTERM; killing it")
        }
        kill()
    }

    /// The last lines of the process's output, for error messages.
    var outputTail: String {
        let lines = (TextFile.read(logPath) ?? "").split(separator: "\n").suffix(12)
        let text = lines.isEmpty ? "(no output)" : lines.map { "    \($0)" }.joined(separator: "\n")
        return isRunning || fatalSignal == 0 ? text : "\(text)\nthe process was ended by signal \(fatalSignal)"
    }
}
