package import CoreTypes
package import DurableLog
internal import PosixIO
package import SystemPackage

/// What a start would find in the transaction log, if its store were at a given slot.
package struct LogFinding: Sendable {
    /// The faults of whole files that can be removed without touching a needed record.
    package struct FileFaults: Sendable, Equatable {
        /// The oldest segments, up to the last one that is missing or unusable.
        package var front: [FilePath] = []
        /// The first slot after `front`.
        package var firstSlotKept = Slot.none
        /// Whether a segment has lost unused space at its end.
        package var hasShortSegment = false
        /// An upper bound on the slots in the affected files.
        package var lastSlot = Slot.none
    }

    /// Why the log cannot be opened as it is.
    package var fault: EngineError?
    /// Set if they are the only cause of `fault`.
    package var fileFaults: FileFaults?
    /// The log without its `fileFaults`; nil if that is unreadable too.
    package var recovered: RecoveredLog?
    /// The segments that precede those which a start reads, oldest first, each with an upper bound on its slots.
    var obsoleteSegments: [HistoryFile] = []
    var spares: [FilePath] = []
    /// The log has every accepted slot after this one.
    var start = Slot.none
    /// The size of the segments that a start reads.
    var neededByteCount = 0
}

extension LogFinding {
    /// - Returns: also the analysis, if the log can be opened with it.
    static func read(
        _ directory: DataDirectory, of identity: DirectoryIdentity, after checkpoint: Slot
    ) -> (finding: LogFinding, analysis: LogAnalysis?) {
        func analyze(_ tolerance: SegmentTolerance) throws(LogError) -> LogAnalysis {
            try LogAnalysis(
                fileSystem: directory.fileSystem, directory: directory.logPath, dataDirectory: directory.path,
                policy: identity.policy,
                firstSlotNeeded: checkpoint.next, tolerance: tolerance, isLive: directory.access == .unlocked)
        }
        var finding = LogFinding()
        do throws(LogError) {
            let analysis = try analyze(.strict)
            guard analysis.recovered.identity == identity.logIdentity else {
                finding.fault = EngineError(
                    .damaged,
                    "\(directory.path): \(directory.logPath) holds the log of another data directory; "
                        + directory.remedyWithoutLog(identity))
                return (finding, nil)
            }
            finding.adopt(analysis)
            finding.fault = analysis.missingSlots(in: directory.logPath).map(EngineError.init(log:))
            return (finding, analysis)
        } catch {
            finding.fault = directory.refusal(of: error, identity)
        }
        guard finding.fault?.kind == .damaged, let rest = try? analyze(.skippingFront),
            rest.recovered.identity == identity.logIdentity, let first = rest.segments.first,
            first.highestSlotBefore <= checkpoint, let front = try? directory.segments(before: first.path)
        else { return (finding, nil) }
        finding.adopt(rest)
        var faults = FileFaults(front: front, firstSlotKept: first.highestSlotBefore.next)
        if !front.isEmpty { faults.lastSlot = first.highestSlotBefore }
        for damage in rest.recovered.report.damages where damage.part == .unusedSpace {
            let next = rest.segments.first { $0.path.string > damage.path.string }
            faults.hasShortSegment = true
            faults.lastSlot = max(faults.lastSlot, next?.highestSlotBefore ?? Slot(rawValue: .max))
        }
        if faults.hasShortSegment || !front.isEmpty { finding.fileFaults = faults }
        return (finding, nil)
    }

    private mutating func adopt(_ analysis: LogAnalysis) {
        let segments = analysis.segments
        let report = analysis.recovered.report
        let obsoleteCount = report.segmentCount - report.scannedSegmentCount
        recovered = analysis.recovered
        spares = analysis.spares
        start = segments.first?.highestSlotBefore ?? .none
        obsoleteSegments = zip(segments, segments.dropFirst()).prefix(obsoleteCount).map { segment, next in
            HistoryFile(path: segment.path, slot: next.highestSlotBefore, byteCount: Int(segment.byteCount))
        }
        neededByteCount = Int(report.scannedByteCount)
    }
}

/// A snapshot or a segment that only the recovery window needs.
package struct HistoryFile: Sendable, Equatable {
    package var path: FilePath
    /// The file has no later slot.
    var slot: Slot
    package var byteCount: Int
}

extension DataDirectory {
    /// The files of the log that precede a segment, oldest first.
    package func segments(before first: FilePath) throws(EngineError) -> [FilePath] {
        try EngineError.ofFiles("cannot read the transaction log") { () throws(FileError) in
            let names = try fileSystem.list(logPath).filter { $0.hasPrefix("log-") }
            return names.map { logPath.appending($0) }.filter { $0.string < first.string }
        }
    }

    fileprivate func refusal(of error: LogError, _ identity: DirectoryIdentity) -> EngineError {
        guard case .missing = error else { return EngineError(log: error) }
        let rest =
            isSoleVoter(identity)
            ? "restore a snapshot: aviaryctl restore SNAPSHOT DIRECTORY"
            : "start with an empty data directory to copy the data from the other servers"
        return EngineError(
            .damaged,
            "\(path): there is no transaction log in \(logPath); \(remedyWithoutLog(identity)); if it is lost, \(rest)")
    }
}
