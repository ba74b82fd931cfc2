import ArgumentParser
import Consensus
import CoreTypes
import DirectoryTools
import DurableLog
import ReplicaEngine
import SystemPackage
import ToolOutput

/// Summarizes a data directory.
struct InspectCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "inspect",
        abstract: "Summarize a data directory, and report whether the server would start.",
        discussion: """
            Reads only what a server reads at startup, and changes nothing. To find corruption elsewhere, use \
            "aviaryctl verify", which reads every byte. You can also give a snapshot file, an archive or the \
            directory of a running server (--running). The last two are rebuilt in a temporary directory.

            Example:
              aviaryctl inspect /var/lib/aviary
              aviaryctl inspect /var/lib/aviary --json | jq .last_zxid
            """)

    @OptionGroup var place: DirectoryOptions
    @OptionGroup var scratch: ScratchOptions
    @Flag(help: "Accept the directory of a running server, and read only its snapshots and transaction log.")
    var running = false
    @Flag(help: "Print one JSON object.")
    var json = false

    func run() throws {
        if place.isFile { return try SnapshotCheck(file: place.directory, json: json).run() }
        let summary: DirectorySummary
        do throws(EngineError) {
            let directory =
                if running || StoppedDirectory.isArchive(place.directory) {
                    try StoppedDirectory.history(
                        at: place.directory, logDirectory: place.logDirectory, archive: nil, scratch: scratch.prefix)
                } else {
                    try StoppedDirectory(place.directory, logDirectory: place.logDirectory)
                }
            summary = try DirectorySummary(directory, scratch: scratch.prefix)
        } catch {
            printError("aviaryctl: \(error)")
            if error.kind == .directoryInUse { printError("to inspect a running server's directory, add --running") }
            throw ExitCode(error)
        }
        if json { print(jsonObject(members(summary))) } else { lines(summary).forEach { print($0) } }
        if !summary.problems.isEmpty { throw ExitCode.damaged }
    }

    // MARK: Text output

    private func lines(_ summary: DirectorySummary) -> [String] {
        var rows: [(String, String)] = [("directory", summary.path.string)]
        rows += identity(summary)
        if let found = summary.contents {
            rows.append(
                (
                    "znodes",
                    "\(found.znodeCount), \(size(found.approximateByteCount)) of paths and data, "
                        + "\(found.ephemeralCount) ephemerals in \(found.sessionCount) sessions"
                ))
            let time = found.lastTime == .zero ? "" : ", written \(TimeText.text(found.lastTime))"
            rows.append(("last zxid", "\(hexadecimal(found.lastZxid.rawValue))\(time)"))
        }
        if let found = summary.contents, summary.hasStore {
            rows.append(("store", "checkpoint at slot \(found.checkpointSlot.rawValue), \(size(found.storeByteCount))"))
        }
        if let log = summary.log {
            let found = log.recovered
            let end =
                found.report.wasCleanStop
                ? "after a clean stop" : summary.hasStore ? "after an unclean stop" : "not closed"
            let unsafe = found.report.wasUnsafeNoSync ? ", UNSAFE: written without syncs" : ""
            rows.append(("log", "\(log.segmentCount) segments, \(size(log.byteCount)), \(end)\(unsafe)"))
            rows.append(
                (
                    "slots",
                    "accepted up to \(found.highestSlot.rawValue), known chosen up to \(found.chosenThrough.rawValue)"
                ))
            rows.append(("promised", ballot(found.promised, summary.serverIDs)))
        }
        for snapshot in summary.snapshots {
            rows.append(
                (
                    "snapshot",
                    "slot \(snapshot.slot.rawValue), zxid \(hexadecimal(snapshot.zxid.rawValue)), "
                        + "\(TimeText.text(snapshot.time)), \(size(snapshot.byteCount))"
                ))
        }
        if let window = summary.recoveryWindow {
            rows.append(("history", "the oldest restorable point in time is \(window.start)"))
            rows += window.gaps.map { ("gap", "\($0), from a snapshot installation") }
        }
        for notice in summary.notices { rows.append(("notice", notice)) }
        for problem in summary.problems { rows.append(("PROBLEM", problem)) }
        rows += summary.steps.map { ("start", "would \($0)") }
        if summary.hasStore { rows.append(("verdict", verdict(summary))) }
        return rows.map { $0.0 + String(repeating: " ", count: max(1, 11 - $0.0.count)) + $0.1 }
    }

    private func verdict(_ summary: DirectorySummary) -> String {
        guard summary.wouldStart else {
            return "the server would not start; aviaryctl repair --dry-run shows what can be done"
        }
        if summary.needsPeers { return "the server would start, but must get some of its data from the other servers" }
        let data = summary.problems.isEmpty ? " with all its data" : " despite the problems"
        return "the server would start\(data); run aviaryctl verify to check every byte"
    }

    private func identity(_ summary: DirectorySummary) -> [(String, String)] {
        switch summary.state {
        case .awaitingBootstrap(let identity):
            return [("replica", "\(identity.replica.rawValue), in a cluster that has not bootstrapped yet")]
        case .restored(_, nil): return [("state", "incomplete restore or import")]
        case .restored(_, let base?): return [("state", "restored from a snapshot, not started yet; base \(base.text)")]
        case .founded(let identity):
            let isAlone = identity.initialMembers == nil
            var rows = [
                ("cluster", "\(identity.cluster.value)\(isAlone ? ", standalone" : "")"),
                ("replica", "\(identity.serverID), incarnation \(identity.incarnation.value)"),
            ]
            if !isAlone, let membership = summary.membership {
                rows.append(("members", membership.members.map { name($0, summary.serverIDs) }.joined(separator: ", ")))
            }
            return rows
        }
    }

    private func name(_ member: Member, _ ids: ServerIDTable) -> String {
        "\(ids[member.identity.replica])\(member.isVoter ? "" : " (observer)")"
    }

    private func ballot(_ ballot: Ballot, _ ids: ServerIDTable) -> String {
        "round \(ballot.round) of replica \(ids[ballot.replica])"
    }

    // MARK: JSON output

    private func members(_ summary: DirectorySummary) -> [(name: String, value: JSONValue)] {
        var members: [(name: String, value: JSONValue)] = [
            ("directory", .text(summary.path.string)), ("would_start", .flag(summary.wouldStart)),
            ("start_steps", .list(summary.steps.map { .text($0.description) })),
            ("problems", .list(summary.problems.map { .text($0) })),
            ("notices", .list(summary.notices.map { .text($0) })), ("state", .text(stateName(summary.state))),
            ("replica", .number(UInt64(summary.serverIDs[summary.state.identity.replica].rawValue))),
            ("incarnation", .text("\(summary.state.identity.incarnation.value)")),
        ]
        if case .founded(let identity) = summary.state {
            members.append(("cluster", .text("\(identity.cluster.value)")))
        }
        if let membership = summary.membership {
            members.append(
                (
                    "members",
                    .list(
                        membership.members.map {
                            .object([
                                ("replica", .number(UInt64(summary.serverIDs[$0.identity.replica].rawValue))),
                                ("voter", .flag($0.isVoter)),
                            ])
                        })
                ))
        }
        if let found = summary.contents {
            members += [
                ("last_zxid", .number(found.lastZxid.rawValue)), ("last_write_ms", .signed(found.lastTime.rawValue)),
                ("znodes", .number(found.znodeCount)), ("sessions", .number(UInt64(found.sessionCount))),
                ("ephemerals", .number(UInt64(found.ephemeralCount))),
                ("data_bytes", .number(found.approximateByteCount)),
                ("checkpoint_slot", .number(found.checkpointSlot.rawValue)),
                ("applied_slot", .number(found.appliedSlot.rawValue)),
                ("store_bytes", .number(UInt64(found.storeByteCount))),
            ]
        }
        if let log = summary.log {
            let found = log.recovered
            members += [
                ("log_segments", .number(UInt64(log.segmentCount))), ("log_bytes", .number(log.byteCount)),
                ("accepted_slot", .number(found.highestSlot.rawValue)),
                ("chosen_slot", .number(found.chosenThrough.rawValue)),
                ("promised_round", .number(found.promised.round)),
                ("promised_replica", .number(UInt64(summary.serverIDs[found.promised.replica].rawValue))),
                ("clean_stop", .flag(found.report.wasCleanStop)), ("unsafe", .flag(found.report.wasUnsafeNoSync)),
            ]
        }
        members.append(("snapshots", .list(summary.snapshots.map { .object(self.members($0)) })))
        if let window = summary.recoveryWindow {
            let gaps = window.gaps.map { JSONValue.object([("start", value($0.start)), ("end", value($0.end))]) }
            members.append(("recovery_window", .object([("start", value(window.start)), ("gaps", .list(gaps))])))
        }
        return members.filter {
            summary.hasStore || !["would_start", "start_steps", "checkpoint_slot", "store_bytes"].contains($0.name)
        }
    }

    private func members(_ snapshot: DirectorySummary.Snapshot) -> [(name: String, value: JSONValue)] {
        [
            ("file", .text(snapshot.path.string)), ("slot", .number(snapshot.slot.rawValue)),
            ("zxid", .number(snapshot.zxid.rawValue)), ("time_ms", .signed(snapshot.time.rawValue)),
            ("bytes", .number(snapshot.byteCount)),
        ]
    }

    private func value(_ point: HistoryPoint) -> JSONValue {
        .object([("zxid", .number(point.zxid.rawValue)), ("time_ms", .signed(point.time.rawValue))])
    }

    private func stateName(_ state: DirectoryState) -> String {
        switch state {
        case .awaitingBootstrap: "unfounded"
        case .restored(_, nil): "unfinished"
        case .restored: "restored"
        case .founded(let identity): identity.initialMembers == nil ? "alone" : "member"
        }
    }
}
