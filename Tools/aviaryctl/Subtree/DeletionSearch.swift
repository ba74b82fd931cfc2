import ArgumentParser
import CoreTypes
import DirectoryTools
import Glibc
import ReplicaEngine
import ToolOutput

/// Finds the point in time before a subtree's latest deletion, for `restore-subtree --undo-delete`.
struct DeletionSearch {
    var source: ZnodeSource
    let path: String
    let json: Bool
    var isRunning = false

    /// The earlier deletions that are shown as alternatives.
    private static let earlierCount = 4
    private static let retryCount = 4

    /// Prints what it has found.
    mutating func run() async throws -> PointInTime {
        guard source.isDirectory else {
            throw EngineError(
                .directoryNotUsable, "\(source.path) has no history; --undo-delete needs a data directory or an archive"
            )
        }
        await source.awaitCurrentState()
        var (deletions, doubtfulSlot) = try search()
        // A running server records the results of its latest writes within a moment.
        for _ in 0..<Self.retryCount where doubtfulSlot != nil && isRunning {
            usleep(500_000)
            (deletions, doubtfulSlot) = try search()
        }
        try requireNewestWrites(found: deletions)
        if let doubtfulSlot {
            for deletion in deletions { printError("found \(line(deletion))") }
            throw EngineError(
                .directoryNotUsable,
                "slot \(doubtfulSlot.rawValue) may hide a later delete, because it is corrupt, missing or without a known result; "
                    + "repeat the command, give the server's dataLogDir as --log-dir, use another server's directory, "
                    + "or choose a point in time with --to-zxid")
        }
        guard let latest = deletions.first else {
            throw ExitCode(66).printing(
                "the history has no successful delete in \(shown(path.utf8)); check the path, give an archive with --archive, "
                    + "or use another server's directory"
            )
        }
        guard latest.seriesStart.zxidBefore == latest.zxidBefore else {
            for deletion in deletions { printError("found \(line(deletion))") }
            throw ExitCode(1).printing(
                "the latest deletion follows others since \(TimeText.text(latest.seriesStart.time)), so undoing it "
                    + "could restore only a part; nothing was changed; "
                    + "replace --undo-delete with --to-zxid \(hexadecimal(latest.seriesStart.zxidBefore.rawValue)) to undo them all, "
                    + "or with --to-zxid \(hexadecimal(latest.zxidBefore.rawValue)) for the latest only; "
                    + "aviaryctl log dump --operation delete lists them")
        }
        if json {
            print(jsonObject([("deletion", .object(members(latest)))]))
        } else {
            print("undoing \(line(latest))")
        }
        if latest.overlappingWriteCount > 0 {
            printError(
                "\(latest.overlappingWriteCount) writes of other sessions ran during these deletes, and are not restored; aviaryctl log dump --path lists them"
            )
        }
        for earlier in deletions.dropFirst() { printError("not undoing the earlier \(line(earlier))") }
        return .zxid(latest.zxidBefore)
    }

    /// The last deletion in a source that lacks the newest writes may not be the latest one.
    private func requireNewestWrites(found deletions: [SubtreeDeletion]) throws {
        var omissions = source.staleness
        if try source.history().mayBeSuperseded {
            omissions.add(
                "any later deletion, because \(source.path) is an archive or belongs to a stopped member",
                remedy: "use a running server's directory")
        }
        do {
            try omissions.require(accepted: source.isLossy, otherwise: "replace --undo-delete with a --to-zxid")
        } catch {
            for deletion in deletions { printError("found \(line(deletion))") }
            throw error
        }
        omissions.report()
    }

    /// - Returns: also a slot that may hide a later deletion.
    private mutating func search() throws(EngineError) -> ([SubtreeDeletion], Slot?) {
        let directory = try source.history()
        isRunning = directory.isRunning
        let (deletions, slot) = try SubtreeDeletion.latest(
            1 + Self.earlierCount, in: directory, at: path, scratch: source.scratch.prefix)
        return (deletions, slot == .none || slot < deletions.first?.first.slot ?? .none ? nil : slot)
    }

    private func line(_ deletion: SubtreeDeletion) -> String {
        let first = deletion.first
        let path = shown(deletion.lastPath)
        var text =
            deletion.deleteCount == 1 ? "delete of \(path)" : "\(deletion.deleteCount) deletes, the last of \(path),"
        text += " at \(TimeText.text(first.time)) by session \(hexadecimal(first.session.rawValue))"
        if let address = first.addressText { text += " from \(address)" }
        if !first.identities.isEmpty { text += " as \(shown(first.identities.joined(separator: ", ").utf8))" }
        return text + " (--to-zxid \(hexadecimal(deletion.zxidBefore.rawValue)))"
    }

    private func members(_ deletion: SubtreeDeletion) -> [(name: String, value: JSONValue)] {
        let first = deletion.first
        return [
            ("deletes", .number(UInt64(deletion.deleteCount))),
            ("last_path", .text(String(decoding: deletion.lastPath, as: UTF8.self))),
            ("time_ms", .signed(first.time.rawValue)), ("session", .text(hexadecimal(first.session.rawValue))),
            ("address", first.addressText.map { JSONValue.text($0) } ?? JSONValue.none),
            ("identities", .list(first.identities.map { JSONValue.text($0) })),
            ("overlapping_writes", .number(UInt64(deletion.overlappingWriteCount))),
            ("to_zxid", .number(deletion.zxidBefore.rawValue)),
        ]
    }
}
