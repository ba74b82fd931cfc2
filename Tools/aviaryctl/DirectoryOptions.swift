import ArgumentParser
import CoreTypes
import DirectoryTools
import Glibc
import ReplicaEngine
import SystemPackage
import ToolOutput

/// The location of a data directory and its transaction log.
struct DirectoryOptions: ParsableArguments {
    @Argument(help: "The data directory, which contains the file \"identity\".")
    var directory: String
    @Option(
        name: .customLong("log-dir"),
        help: "The transaction log directory (dataLogDir), if it is separate from the data directory.")
    var logDirectory: String?

    /// Whether a file or a stream was given instead, which some commands take to be a snapshot.
    var isFile: Bool {
        if BackupSource(name: directory).isStream { return true }
        var status = stat()
        return stat(directory, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
    }
}

/// The location of the archive, which holds older log segments and snapshots.
struct ArchiveOptions: ParsableArguments {
    @Option(help: "The server's log archive (aviary.archiveDir), if it has one.")
    var archive: String?
}

/// Selects a point in a directory's history.
struct MomentOptions: ParsableArguments {
    @Option(name: .customLong("to-zxid"), help: "Stop after this zxid, given in decimal or with 0x.")
    var lastZxid: SessionNumber?
    @Option(
        name: .customLong("to-time"),
        help: "Stop at this time, such as 2026-03-01T04:05:06 (UTC) or 2026-03-01T06:05:06+02:00.",
        transform: TimeText.parse)
    var lastTime: TimeText?

    var point: PointInTime {
        if let lastZxid { return .zxid(Zxid(rawValue: lastZxid.rawValue)) }
        return lastTime.map { .time(WallClockTime(rawValue: $0.milliseconds)) } ?? .end
    }

    func validate() throws {
        guard lastZxid == nil || lastTime == nil else {
            throw ValidationError("specify --to-zxid or --to-time, not both")
        }
    }
}

/// The options for point-in-time recovery.
struct PointInTimeOptions: ParsableArguments {
    @OptionGroup var moment: MomentOptions
    @Option(
        name: .customLong("from"), help: "Start from this snapshot of the same cluster."
    )
    var base: String?
    @OptionGroup var archive: ArchiveOptions
    @Flag(help: "Accept a result that may lack acknowledged writes, and list them.")
    var lossy = false

    /// Whether any of these options was given.
    var isGiven: Bool { moment.point != .end || base != nil || lossy || archive.archive != nil }

    /// Writes a snapshot of the selected point in time, and prints which writes it may lack.
    func write(_ directory: StoppedDirectory, to file: FilePath, through slot: Slot = .none) throws(EngineError)
        -> PointInTimeSnapshot.Written
    {
        var past = PointInTimeSnapshot(
            of: directory, at: moment.point, from: base.map { FilePath($0) }, to: file, isLossy: lossy)
        past.requiredSlot = slot
        if slot == .none, moment.point == .end { try directory.awaitAcceptedSlots() }
        let written = try past.run { printError($0) }
        written.omissions.report()
        return written
    }

    /// Like `write`, but builds a store.
    func build(_ directory: StoppedDirectory, in scratch: ScratchDirectory) throws(EngineError) -> PointInTimeStore {
        let state = PointInTimeTree(of: directory, at: moment.point, from: base.map { FilePath($0) }, isLossy: lossy)
        let store = try PointInTimeStore(state, in: scratch) { printError($0) }
        store.contents.omissions.report()
        return store
    }
}

extension Omissions {
    /// Prints the losses that the operator has accepted.
    func report() {
        for loss in losses { printError("LOST: \(loss)") }
        Self.warn(of: notes)
        if let end { printError("aviaryctl: \(end)") }
    }

    /// For a command that only inspects the tree.
    func warn() { Self.warn(of: losses + notes) }

    private static func warn(of texts: [String]) {
        for text in texts { printError("aviaryctl: warning: this state lacks \(text); see aviaryctl recover-quorum") }
    }
}

extension ExitCode {
    /// The exit code for corrupt or invalid data (`EX_DATAERR` in sysexits.h).
    static let damaged = ExitCode(65)
    /// The exit code when a repair is impossible without losing data (`EX_IOERR` in sysexits.h).
    static let lossy = ExitCode(74)
    /// The exit code when no server responds or the cluster is unavailable (`EX_UNAVAILABLE` in sysexits.h).
    static let unavailable = ExitCode(69)

    /// The exit code for an engine error.
    init(_ error: EngineError) {
        switch error.kind {
        case .damaged, .damagedStore, .newerVersion: self = .damaged
        case .directoryInUse, .directoryNotUsable, .misconfigured, .diskFull, .stopped: self.init(73)
        }
    }
}
