import ArgumentParser
import CoreTypes
import DirectoryTools
import Glibc
import ReplicaEngine
import SystemPackage
import ToolOutput

/// A source of znodes: a snapshot file, or a data directory or an archive at a point in time.
struct ZnodeSource {
    let path: String
    let scratch: ScratchOptions
    var logDirectory: String?
    var archive: String?
    var moment = PointInTime.end
    /// Whether to refuse the newest state of a running server, which lacks its next writes.
    var mustBeFinal = false
    /// Whether the operator accepts a tree that may lack acknowledged writes.
    var isLossy = false
    /// What the directory's running member may lack, if `awaitCurrentState` has found that.
    var staleness = Omissions()

    /// Waits until a running member of a cluster has every acknowledged write, if its newest state is wanted.
    mutating func awaitCurrentState() async {
        guard moment == .end, StoppedDirectory.isThere(path), (try? history())?.isRunningMember == true else { return }
        staleness = await Staleness.ofMember(in: path)
    }

    func history() throws(EngineError) -> StoppedDirectory {
        try StoppedDirectory.history(at: path, logDirectory: logDirectory, archive: archive, scratch: scratch.prefix)
    }

    var isDirectory: Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    }

    /// Throws if the tree may lack acknowledged writes, unless `isLossy` is set.
    func open() throws(EngineError) -> StoppedTree {
        try staleness.require(accepted: isLossy)
        let tree = try openAvailable(awaitsAcceptedSlots: moment == .end)
        let omissions = tree.omissions(at: moment, isLossy: isLossy)
        try omissions.require(accepted: isLossy)
        staleness.report()
        omissions.report()
        return tree
    }

    /// Like `open`, but only warns of slots that are not known to be committed.
    func openForComparison() throws(EngineError) -> StoppedTree {
        let tree = try openAvailable()
        tree.omissions(at: moment, isLossy: false).warn()
        guard moment == .end, tree.isStuck else { return tree }
        throw EngineError(
            .damaged, "\(path): slot \(tree.slotToRead.rawValue) is corrupt; use another server's directory")
    }

    /// Like `open`, but a stopped server's tree may lack the writes that only its peers can confirm or supply.
    func openAvailable(awaitsAcceptedSlots: Bool = false) throws(EngineError) -> StoppedTree {
        guard isDirectory else { return try openSnapshot() }
        let directory = try history()
        if mustBeFinal { try directory.requireFinalState(at: moment) }
        if awaitsAcceptedSlots { try directory.awaitAcceptedSlots() }
        if directory.hasStore, moment == .end, !isLossy || !directory.isSoleVoter {
            let tree = try directory.openTree()
            try tree.advance()
            return tree
        }
        let past = PointInTimeTree(of: directory, at: moment, isLossy: isLossy)
        return try past.build(in: try ScratchDirectory(scratch.prefix)) { printError($0) }
    }

    /// Throws if a point in time was requested of a file.
    func requireNoHistory() throws(EngineError) {
        guard moment != .end else { return }
        throw EngineError(
            .directoryNotUsable,
            "\(path) has no history; to choose a point in time, give a data directory or an archive")
    }

    private func openSnapshot() throws(EngineError) -> StoppedTree {
        try requireNoHistory()
        return try BackupSource(name: path).withFile(scratch: scratch.prefix) { file throws(EngineError) in
            try StoppedTree(ofSnapshot: FilePath(file), in: try ScratchDirectory(scratch.prefix))
        }
    }
}

/// The arguments that specify a `ZnodeSource`.
struct SourceOptions: ParsableArguments {
    @Argument(help: "The data directory of a stopped or running server, an archive or a snapshot file.")
    var source: String
    @Option(
        name: .customLong("log-dir"),
        help: "The transaction log directory (dataLogDir), if it is separate from the data directory.")
    var logDirectory: String?
    @OptionGroup var moment: MomentOptions
    @OptionGroup var archive: ArchiveOptions
    @OptionGroup var scratch: ScratchOptions

    var znodes: ZnodeSource {
        ZnodeSource(
            path: source, scratch: scratch, logDirectory: logDirectory, archive: archive.archive, moment: moment.point)
    }
}

/// The option of the commands whose result is a copy of a `ZnodeSource`.
struct LossOptions: ParsableArguments {
    @Flag(help: "Accept a result that may lack acknowledged writes, and list them.")
    var lossy = false
}
