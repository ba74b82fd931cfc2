import ConfigurationParser
import Glibc
import ReplicaEngine
import ZooKeeperServer

/// A fatal error: its message and the exit status.
struct StartFailure: Error {
    var status: ExitStatus
    var text: String

    init(_ status: ExitStatus, _ text: String) {
        self.status = status
        self.text = text
    }

    init(_ error: EngineError) { self.init(ExitStatus(error.kind), error.description) }

    /// Runs `body`, and converts a `ConfigurationError` to a `StartFailure`.
    static func ofConfiguration<Result>(
        _ body: () throws(ConfigurationError) -> Result
    ) throws(StartFailure) -> Result {
        do throws(ConfigurationError) {
            return try body()
        } catch {
            throw StartFailure(.configuration, error.description)
        }
    }
}

/// The exit statuses, from sysexits.h.
enum ExitStatus: Int32 {
    /// EX_USAGE: the command line is wrong.
    case usage = 64
    /// EX_DATAERR: the data is corrupt, or was written by a newer release.
    case damaged = 65
    /// EX_UNAVAILABLE: the server cannot listen on its address.
    case unavailable = 69
    /// EX_CANTCREAT: the data directory cannot be created or written, or is in use.
    case directory = 73
    /// EX_IOERR: the disk failed while serving.
    case disk = 74
    /// EX_CONFIG: the configuration file is wrong.
    case configuration = 78

    init(_ kind: EngineError.Kind) {
        switch kind {
        case .directoryInUse, .directoryNotUsable, .diskFull: self = .directory
        case .newerVersion, .damaged, .damagedStore: self = .damaged
        case .misconfigured: self = .configuration
        case .stopped: self = .disk
        }
    }
}
