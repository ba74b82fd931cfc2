package import CoreTypes
package import PosixIO
package import SystemPackage

/// An error from opening a log or reading a slot.
package enum LogError: Error, Equatable, Sendable, CustomStringConvertible {
    case options(String)
    case file(FileError)
    /// The directory has no log, and the caller requires one.
    case missing(directory: FilePath)
    case identityMismatch(path: FilePath, expected: LogIdentity, found: LogIdentity)
    case newerVersion(path: FilePath, version: UInt32)
    /// Data that was or may have been acknowledged is corrupt, and no other copy exists.
    case damaged(LogDamage)
    /// A segment is missing between two existing segments.
    case missingSegment(path: FilePath)
    /// Required proposals are missing, because a segment was removed or the log was replaced by an older one.
    case missingSlots(directory: FilePath, first: Slot, last: Slot)

    /// Runs `body` and wraps any file error in a log error.
    static func mapping<Result>(_ body: () throws(FileError) -> Result) throws(LogError) -> Result {
        do throws(FileError) {
            return try body()
        } catch {
            throw .file(error)
        }
    }

    package var description: String {
        switch self {
        case .options(let flaw):
            return "invalid transaction log options: \(flaw)"
        case .file(let error):
            return "transaction log: \(error)"
        case .missing(let directory):
            return "transaction log: no segments in \(directory), but the store's checkpoint needs them; "
                + "if the log has its own directory, specify it (dataLogDir, --log-dir or logDirectory); "
                + "otherwise put the log back, or restore a snapshot into a new directory with aviaryctl restore"
        case .identityMismatch(let path, let expected, let found):
            return "transaction log: \(path) belongs to cluster \(found.clusterID.value), "
                + "incarnation \(found.incarnation.value), "
                + "not to cluster \(expected.clusterID.value), incarnation \(expected.incarnation.value); "
                + "use the directory that belongs to this configuration"
        case .newerVersion(let path, let version):
            return "transaction log: \(path) has format version \(version), but this binary reads only up to "
                + "\(Layout.version); use the version that wrote it"
        case .damaged(let damage) where damage.isMissingEnd:
            return
                "transaction log: \(damage); if this is a leftover copy, specify the log's own directory (dataLogDir, "
                + "--log-dir or logDirectory); otherwise " + Self.replacementRemedy
        case .damaged(let damage):
            return "transaction log: \(damage); " + Self.replacementRemedy
        case .missingSegment(let path):
            return "transaction log: segment \(path) is missing; put it back; "
                + Self.replacementRemedy
        case .missingSlots(let directory, let first, let last):
            return "transaction log: \(directory) has no proposals for slots \(first.rawValue) to \(last.rawValue), "
                + "which the store needs; put the missing segments back; " + Self.replacementRemedy
        }
    }

    /// A cluster member must not start from a backup, because it would forget the votes that it has cast since.
    private static let replacementRemedy =
        "a cluster member can rejoin with empty data and log directories, and a standalone server can be restored from a "
        + "backup with aviaryctl restore"
}

/// The error that permanently stopped a log. Pending records never become durable, and the file is not written again.
package struct LogFailure: Error, Equatable, Sendable, CustomStringConvertible {
    package var error: FileError

    package var description: String {
        "the transaction log accepts no more writes, because its state on disk is unknown after an I/O failure: "
            + "\(error); check the disk, then restart"
    }
}

/// The reason why an append was rejected. No part of the record was written.
package enum LogRefusal: Error, Equatable, Sendable, CustomStringConvertible {
    /// No segment can be prepared or written, for lack of disk space, file descriptors or memory. The condition is
    /// transient, and `LogStatus.shortage` gives the cause.
    case noSpace
    /// An earlier write or sync failed. This is permanent until the log is reopened.
    case failed
    /// The payload is longer than `Limits.proposalByteCountMax`.
    case tooLarge
    case closed

    package var description: String {
        switch self {
        case .noSpace: "the disk is full; free space on the transaction log's file system, and writes will resume"
        case .failed: "the transaction log accepts no writes after an I/O failure; check the status, then restart"
        case .tooLarge: "the record exceeds the maximum size; send a smaller request"
        case .closed: "the transaction log is closed"
        }
    }
}

/// The location and kind of corruption in the log.
package struct LogDamage: Hashable, Sendable, CustomStringConvertible {
    package enum Part: Hashable, Sendable {
        /// One of the two copies of a segment header. The other copy is intact.
        case oneSegmentHeader
        case segmentHeader
        /// The header of a packed segment, without which none of it can be read.
        case packedHeader
        case fileSize
        /// The file is too short, but only space after its last group is missing.
        case unusedSpace
        case missingSegment
        /// A range of groups whose headers are lost, by group number.
        case groups(first: UInt64, last: UInt64)
        /// The log ends before its durable position. It has the slots through `last`, and had those through `synced`.
        case end(last: Slot, synced: Slot)
        case recordTable
        case payload(Slot)
    }

    package var path: FilePath
    package var offset: UInt64
    package var part: Part
    /// Whether a later group or the durable position proves that these bytes had been synced.
    package var wasDurable: Bool
    /// Whether a crash during the write is the likely cause. A recovery may have synced the remains since.
    package var isTorn = false

    /// Whether a server refuses the log, even if its peers have the records.
    package var preventsStart: Bool {
        [.segmentHeader, .packedHeader, .fileSize, .unusedSpace, .missingSegment].contains(part)
    }

    /// Whether the log ends before its durable position.
    package var isMissingEnd: Bool { if case .end = part { true } else { false } }

    /// Whether `DurableLog.restoreHeaders` repairs it. No record is affected.
    package var isRepairableInPlace: Bool { part == .oneSegmentHeader || part == .unusedSpace }

    /// Whether a segment is missing or unusable, so that its records cannot even be listed.
    package var losesSegment: Bool { preventsStart && !isRepairableInPlace }

    package var description: String {
        "\(path), offset \(offset): \(partDescription)\(wasDurable && !isTorn ? " (this data had been synced)" : "")"
    }

    private var partDescription: String {
        let state = isTorn ? "torn" : "corrupt"
        return switch part {
        case .oneSegmentHeader: "one of two copies of the segment header is corrupt"
        case .segmentHeader: "both copies of the segment header are corrupt"
        case .packedHeader: "the header of the packed segment is corrupt"
        case .fileSize: "the file size differs from the size in its header"
        case .unusedSpace: "the file was truncated after its last record; aviaryctl repair restores its size"
        case .missingSegment: "the segment is missing"
        case .groups(let first, let last) where first == last: "group \(first) is \(state)"
        case .groups(let first, let last): "groups \(first) to \(last) are \(state)"
        case .end(let last, let synced) where last < synced:
            "the end of the log is missing, with slots \(last.next.rawValue) to \(synced.rawValue)"
        case .end: "the end of the log is missing"
        case .recordTable: "the record table is \(state)"
        case .payload(let slot): "the record of slot \(slot.rawValue) is \(state)"
        }
    }
}
