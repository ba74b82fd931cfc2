internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PosixIO
package import ReplicaDirectory
package import SystemPackage

/// Reads all snapshots and log segments of an archive or a running server, and reports corruption.
package struct HistoryCheck {
    private typealias Finding = DirectoryCheck.Finding

    private let directory: StoppedDirectory

    package init(_ directory: StoppedDirectory) { self.directory = directory }

    /// - Parameter onPart: called before each part.
    package func run(onPart: (String) -> Void) throws(EngineError) -> [DirectoryCheck.Finding] {
        let corruption = directory.directory.identityCorruption()
        var findings = [
            Finding(
                part: "identity", isWhole: corruption == nil,
                text: corruption ?? "incarnation \(directory.state.identity.incarnation.value)")
        ]
        guard directory.hasLog else { return findings }
        onPart("log")
        do throws(EngineError) {
            findings += try log()
        } catch {
            if error.isAccessFailure { throw error }
            findings.append(Finding(part: "log", isWhole: false, text: "\(error)"))
        }
        onPart("snapshots")
        return findings + (try DirectoryCheck.snapshots(in: directory.archive ?? directory.directory.snapshotPath))
    }

    /// Rebuilds the newest state, as a restore would.
    package func replay(scratch: FilePath, onStep: (String) -> Void) throws(EngineError) -> DirectoryCheck.Finding {
        let tree = try PointInTimeTree(of: directory, at: .end).build(in: try ScratchDirectory(scratch), onStep: onStep)
        return Finding(part: "replay", isWhole: true, text: "a restore reaches \(tree.position)")
    }

    /// Reads the log in overlapping windows, which bounds the memory for a large archive.
    private func log() throws(EngineError) -> [Finding] {
        var (count, problems) = (OwnLog.segmentCountMin, Set<String>())
        var log = try directory.openLog(firstSlotNeeded: .none, segmentCountMax: count, tolerance: .salvaging)
        let first = log.segments.first
        while true {
            // A member's next start replaces a torn record with an intact copy.
            let isRepaired =
                directory.state.policy == .cluster && !log.recovered.mayMissRecords
                && log.recovered.accepted.allSatisfy { $0.state == .whole }
            let damages = log.recovered.report.damages.filter {
                $0.preventsStart || $0.isRepairableInPlace || !isRepaired
            }
            problems.formUnion(damages.map(\.description))
            guard log.hasMore else { break }
            WorkProgress.report("checking the log", UInt64(log.segments.count), of: nil, "segments")
            let last = log.segments.last?.path
            log = try directory.openLog(
                firstSlotNeeded: log.recovered.highestSlot, segmentCountMax: count, tolerance: .salvaging)
            if log.segments.last?.path == last { count *= 2 }
        }
        if let archive = directory.archive, let name = first?.path.lastComponent?.string,
            let names = try? directory.directory.fileSystem.list(archive),
            names.contains(where: { $0.hasPrefix("log-") && !$0.contains(".") && $0 < name && !name.hasPrefix($0) })
        {
            problems.insert("the segment before \(name) is missing, so the earlier segments cannot be used")
        }
        let start = first?.highestSlotBefore ?? .none
        let range = "slots \(start.next.rawValue) to \(log.recovered.highestSlot.rawValue)"
        return [
            Finding(
                part: "log", isWhole: problems.isEmpty, text: ([range] + problems.sorted()).joined(separator: "; ")),
            fit(logStart: max(start, log.recovered.baseSlot)),
        ]
    }

    private func fit(logStart: Slot) -> Finding {
        let newest = directory.snapshots.map(\.slot).max() ?? .none
        let text =
            newest >= logStart
            ? "the log continues from slot \(newest.rawValue)"
            : "there is no snapshot of slot \(logStart.rawValue) or later, where the log begins"
        return Finding(part: "fit", isWhole: newest >= logStart, text: text)
    }
}
