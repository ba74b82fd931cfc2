internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import ReplicaDirectory
internal import SnapshotFile
internal import SystemPackage
internal import ZnodeTree

/// Finds the zxids and results of logged commands. The log stores only requests. The server's journal has the results
/// up to its checkpoint, and a replay from any earlier state gives the others, because the state machine is deterministic.
final class ResultReplay {
    /// A state from which a replay can start.
    private enum Origin {
        case emptyTree
        case snapshot(FilePath)
        case store(StoppedTree)
    }

    /// The results of one slot, in the order of its commands.
    private typealias Results = [ResultRun]

    /// A replica that catches up writes slots out of order, so about this many recent results are kept.
    private static let keptCount = 100_000

    private let directory: StoppedDirectory
    private let scratch: FilePath
    /// The origins that were not tried yet, in ascending order.
    private var origins: [(slot: Slot, origin: Origin)] = []
    private var listed: Set<FilePath> = []
    private let logStart: Slot
    private var tree: StoppedTree?
    private var recent: [Slot: (ballot: Ballot, results: Results)] = [:]
    private var older: [Slot: (ballot: Ballot, results: Results)] = [:]
    private var recentCount = 0
    private var journal: RecordedResults
    /// The journal may hold later slots whose chosen values never reached this log.
    private let lastCertainSlot: Slot
    private let reader: LogReader
    private let bytes = ByteBuilder()

    /// - Parameters:
    ///   - store: the directory's own tree at its checkpoint, if it can be read.
    ///   - scratch: the path prefix of a temporary store.
    init(_ directory: StoppedDirectory, store: StoppedTree?, log: StoppedLog, scratch: FilePath) {
        logStart = log.segments.first?.highestSlotBefore ?? .none
        journal = RecordedResults(JournalFolder(directory.directory, directory.state.identity.incarnation))
        lastCertainSlot = max(store?.checkpointSlot ?? .none, directory.snapshots.map(\.slot).max() ?? .none)
        reader = log.makeReader()
        self.directory = directory
        self.scratch = scratch
        origins = [(.none, .emptyTree)]
        addSnapshots()
        if let store { origins.append((store.checkpointSlot, .store(store))) }
        sortOrigins()
    }

    /// Adds the snapshots that were not listed before. A running server replaces them during the replay.
    private func addSnapshots() {
        origins += directory.snapshots.filter { listed.insert($0.path).inserted }.map { ($0.slot, .snapshot($0.path)) }
    }

    private func sortOrigins() { origins = origins.filter { $0.slot >= logStart }.sorted { $0.slot < $1.slot } }

    /// Returns nil if no earlier state leads to the record, or if it is not known to be chosen.
    ///
    /// - Throws: also if a running server has removed the last such state.
    func results(of record: StoppedLog.WrittenRecord) throws(EngineError) -> [ResultRun]? {
        if record.slot <= lastCertainSlot, let runs = journal.runs(of: record.slot) {
            bytes.removeAll()
            if record.isChosen { return runs }
            let chosen = try EngineError.ofLog { () throws(LogError) in try reader.read(record.slot, into: bytes) }
            if let chosen, chosen.state == .whole { return chosen.ballot == record.ballot ? runs : nil }
        }
        var removed: FilePath?
        while try advance(to: record.slot) == false {
            guard let index = origins.lastIndex(where: { $0.slot < record.slot }) else {
                guard let removed else { break }
                throw EngineError(
                    .directoryInUse, "the server removed \(removed) before it was read; run the command again")
            }
            let origin = origins.remove(at: index).origin
            tree = try EngineError.unlessCorrupt { () throws(EngineError) in try open(origin) }
            if tree == nil, case .snapshot(let path) = origin, directory.isRemoved(path) {
                removed = path
                addSnapshots()
                sortOrigins()
            }
        }
        guard let found = recent[record.slot] ?? older[record.slot] else { return nil }
        return record.isChosen || found.ballot == record.ballot ? found.results : nil
    }

    /// Returns false if the replay needs another origin.
    private func advance(to slot: Slot) throws(EngineError) -> Bool {
        guard let tree else { return false }
        tree.output.keepsEvents = false
        let isReached = try EngineError.unlessCorrupt { () throws(EngineError) in
            try tree.apply(through: slot) { ballot in
                if recentCount >= Self.keptCount { (older, recent, recentCount) = (recent, [:], 0) }
                let bytes = bytes
                bytes.removeAll()
                ResultRun.append(tree.output, of: tree.tree.appliedSlot, to: bytes)
                let results = ResultRun.all(in: bytes.bytes)
                recent[tree.tree.appliedSlot] = (ballot, results)
                recentCount += results.count + 1
            }
        }
        guard isReached == true else {
            // An older origin would stop at the same slot.
            origins.removeAll { $0.slot <= tree.tree.appliedSlot }
            self.tree = nil
            return false
        }
        return true
    }

    private func open(_ origin: Origin) throws(EngineError) -> StoppedTree {
        switch origin {
        case .store(let tree): return tree
        case .snapshot(let path):
            return try directory.withSnapshot(path) { _ throws(EngineError) in
                try StoppedTree(directory, from: path, in: try ScratchDirectory(scratch))
            }
        case .emptyTree:
            let place = try ScratchDirectory(scratch)
            let store = try StoppedTree.openStore(in: place.path, isReadOnly: false)
            return try StoppedTree(directory, store, isScratch: true, in: place)
        }
    }
}
