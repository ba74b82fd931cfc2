import ArgumentParser
import AviaryClient
import CoreTypes
import DirectoryTools
import ReplicaEngine
import ToolOutput

/// Restores a subtree into a running cluster.
struct RestoreSubtreeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore-subtree",
        abstract: "Restore a subtree into a running cluster, from a point in time, a snapshot or a JSON dump.",
        discussion: """
            Creates the missing znodes with their data, ACLs, types and sequence counters. It deletes no znode, and \
            leaves out ephemerals. The source can also be a file from "aviaryctl store dump --json".

            The target is the running server that owns the source directory. If $AVIARY_SERVER is set, it must lead to that \
            server's cluster. For any other source, give --server.

            The command is an ordinary client: ACLs and quotas apply, watches fire, and its writes are audited. It is \
            not atomic. If it is interrupted, run it again.

            A typed collection keeps its present version and list of indexes, and is marked for repair.

            Examples:
              aviaryctl restore-subtree /var/lib/aviary /config --undo-delete --dry-run
              aviaryctl restore-subtree /var/lib/aviary /config --to-time 2026-03-01T04:05:06 --dry-run
            """)

    enum ConflictPolicy: String, CaseIterable, ExpressibleByArgument { case fail, keep, overwrite }

    @OptionGroup var source: SourceOptions
    @Argument(help: "The root of the subtree in the source.") var path: String
    @Flag(help: "Find the latest deletion in the subtree, show it, and restore the state just before it.")
    var undoDelete = false
    @Option(help: "Restore the subtree at this path instead. Its parent must exist.") var into: String?
    @Option(help: "What to do if a znode exists with other data or another ACL.") var onConflict = ConflictPolicy.fail
    @Flag(help: "Do not raise sequence counters, which is faster. New sequential names may collide.")
    var skipCounters = false
    @Flag(help: "Print the differences, \"+\" for a missing znode and \"~\" for a conflict, and change nothing.")
    var dryRun = false
    @OptionGroup var loss: LossOptions
    @OptionGroup var server: ServerOptions
    @Flag(help: "Print one JSON object per difference, and one with the totals.") var json = false

    private struct Totals {
        var (missing, same, changed, ephemeral): (UInt64, UInt64, UInt64, UInt64) = (0, 0, 0, 0)
        /// The largest znode to be written, if it needs a request of its own.
        var largest: (path: String, byteCount: Int)?
        var markedCollections: [String] = []
        var conflicts: UInt64 { changed + ephemeral }
        var all: UInt64 { missing + same + conflicts }

        mutating func add(_ differences: [SubtreeComparison.Difference]) {
            for difference in differences {
                switch difference {
                case .missing: missing += 1
                case .same: same += 1
                case .changed: changed += 1
                case .ephemeral: ephemeral += 1
                }
            }
        }
    }

    func validate() throws {
        for path in [path, into ?? path] {
            try ZnodePath.validate(path)
            guard !path.isInSubtree("/zookeeper") else {
                throw ValidationError("\(shown(path.utf8)): give a path outside /zookeeper")
            }
        }
        guard !undoDelete || into != nil || !server.servers.contains("/") else {
            throw ValidationError(
                "the source has no chroot: give the subtree's full path, and its path inside the chroot as --into")
        }
        guard !undoDelete || source.moment.point == .end else {
            throw ValidationError("--undo-delete finds the point in time itself; omit --to-zxid and --to-time")
        }
    }

    func run() async throws {
        do {
            var server = server
            let owner = server.givenServers == nil ? try await DirectoryServer(of: source.source, server) : nil
            if let owner { server.givenServers = owner.address }
            var znodes = source.znodes
            znodes.isLossy = loss.lossy
            var search = DeletionSearch(source: znodes, path: path, json: json)
            if undoDelete { znodes.moment = try await search.run() }
            await znodes.awaitCurrentState()
            let saved = try SavedSubtree(znodes, at: path, into: into ?? path)
            try await server.run(requestByteCountMax: Limits.frameByteCountCeiling) { client in
                try await owner?.requireSession(of: client)
                let plan = try await plan(saved, client)
                if dryRun { report(plan) }
                try refuseConflicts(plan, "nothing was changed")
                if dryRun { return }
                if let largest = plan.largest { try await requireRoom(for: largest, client) }
                report(try await restore(saved, client, total: plan.all))
            }
        } catch let error as EngineError {
            throw ExitCode(error).printing("\(error)")
        }
    }

    /// Reads the whole subtree and compares it with the server's, before anything is written.
    private func plan(_ saved: SavedSubtree, _ client: ZooKeeperClient) async throws -> Totals {
        let parent = "/" + (into ?? path).split(separator: "/").dropLast().joined(separator: "/")
        try await server.timed {
            try await client.sync()
            guard try await client.exists(parent) != nil else {
                throw ExitCode(66).printing(
                    "\(shown(parent.utf8)): the znode does not exist; restore that subtree instead, or choose another place with --into"
                )
            }
        }
        var (comparison, totals) = (SubtreeComparison(client, server), Totals())
        var (lines, progress) = (LineBuffer(), ProgressReporter())
        var collections = RestoredCollections(client, server)
        var isInSource = false
        try await saved.forEachPage { whole in
            isInSource = true
            let (page, differences) = try await collections.filter(whole, comparison.differences(of: whole))
            totals.add(differences)
            let byteCount =
                switch differences.first {
                case .missing: page[0].byteCount
                case .changed(_, data: true, _) where onConflict == .overwrite: page[0].setByteCount
                default: 0
                }
            if byteCount > totals.largest?.byteCount ?? SavedSubtree.pageByteCountMax {
                totals.largest = (page[0].path, byteCount)
            }
            for case let line? in zip(page, differences).map(line) { _ = lines.add(line) }
            lines.flush()
            progress.note("comparing", totals.all, of: nil, "znodes")
        }
        guard isInSource else {
            throw ExitCode(66).printing(
                "\(shown(path.utf8)) is not in the source; pass --undo-delete, or choose a point in time before its deletion"
            )
        }
        return totals
    }

    /// Sends a request of a znode's size that cannot succeed, because a server does not reveal its limit.
    private func requireRoom(for znode: (path: String, byteCount: Int), _ client: ZooKeeperClient) async throws {
        let path = "/zookeeper/" + SubtreeCounters.placeholder
        // A `setData` request has 20 bytes besides its path and data.
        let data = [UInt8](repeating: 0, count: znode.byteCount - path.utf8.count - 20)
        do {
            _ = try await server.timed { try await client.set(path, data, version: .max) }
        } catch let error as AviaryError {
            if error.code == .noNode { return }
            throw ExitCode(1).printing(
                "\(shown(znode.path.utf8)): the server did not accept a request of \(znode.byteCount) bytes "
                    + "(\(error.code)); nothing was changed; raise jute.maxbuffer or --timeout")
        }
    }

    private func restore(_ saved: SavedSubtree, _ client: ZooKeeperClient, total: UInt64) async throws -> Totals {
        var (comparison, totals, progress) = (SubtreeComparison(client, server), Totals(), ProgressReporter())
        let writer = SubtreeWriter(client, server, overwrites: onConflict == .overwrite)
        var counters = SubtreeCounters(client, server)
        var collections = RestoredCollections(client, server)
        var marks = CollectionMarks(client)
        do {
            try await saved.forEachPage { whole in
                let (page, differences) = try await collections.filter(whole, comparison.differences(of: whole))
                totals.add(differences)
                try refuseConflicts(totals, "another client wrote them during the restore")
                let changed = zip(page, differences).filter { writer.writesData(for: $1) }
                    .flatMap { collections.collections(containing: $0.0.path) }
                await server.timed { await marks.begin(changed) }
                try await writer.write(page, differences)
                counters.note(page, differences)
                progress.note("restoring", totals.all, of: total, "znodes")
            }
            if !skipCounters { try await counters.raise() }
        } catch {
            printError("aviaryctl: the restore is incomplete; remove the cause, and run it again to continue")
            _ = await server.timed { await marks.finish() }
            throw error
        }
        totals.markedCollections = await server.timed { await marks.finish() }
        return totals
    }

    private func refuseConflicts(_ totals: Totals, _ state: String) throws {
        guard onConflict == .fail, totals.conflicts > 0 else { return }
        throw ExitCode(1).printing(
            "\(totals.conflicts) znodes differ from the source; \(state); pass --on-conflict keep or "
                + "overwrite, or restore --into another path")
    }

    /// Describes a conflict, and in a dry run also a missing znode, in the format of `snapshot diff`.
    private func line(_ znode: SavedZnode, _ difference: SubtreeComparison.Difference) -> String? {
        let parts: [String]
        switch difference {
        case .missing where dryRun: parts = []
        case .missing, .same: return nil
        case .changed(_, let data, let acl): parts = (data ? ["data"] : []) + (acl != nil ? ["access"] : [])
        case .ephemeral: parts = ["kind"]
        }
        guard json else {
            let path = shown(znode.path.utf8)
            return parts.isEmpty ? "+ \(path)" : "~ \(path)  \(parts.joined(separator: ", "))"
        }
        return jsonObject([
            ("change", .text(parts.isEmpty ? "added" : "changed")), ("path", .text(znode.path)),
            ("parts", .list(parts.map { .text($0) })),
        ])
    }

    private func report(_ totals: Totals) {
        let overwritten = onConflict == .overwrite ? totals.changed : 0
        let counts = [
            ("created", totals.missing), ("overwritten", overwritten), ("kept", totals.conflicts - overwritten),
            ("unchanged", totals.same),
        ]
        if json {
            var members: [(String, JSONValue)] = [("restored", .flag(!dryRun))] + counts.map { ($0.0, .number($0.1)) }
            let marked = totals.markedCollections
            if !marked.isEmpty { members.append(("marked_for_repair", .list(marked.map { .text($0) }))) }
            return print(jsonObject(members))
        }
        print((dryRun ? "dry run: " : "") + counts.map { "\($0.1) \($0.0)" }.joined(separator: ", "))
    }
}
