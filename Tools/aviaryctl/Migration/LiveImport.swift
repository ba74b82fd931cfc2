import Aviary
import AviaryClient
import CoreTypes
import Glibc
import ReplicaEngine
import ToolOutput
import ZnodeTree
import ZooKeeperMigration
import ZooKeeperWire

/// Copies the znodes of a running ensemble, and follows its changes until the operator requests the cutover.
///
/// The import scans the tree repeatedly, and fetches each znode whose Stat differs from the copy. It ends after a pass
/// that finds no change. Each znode was then identical in two reads, one before and one after the start of that pass.
/// The copy therefore equals the ensemble's state at that instant (Afek et al., *Atomic Snapshots of Shared Memory*,
/// 1993). This method needs no watches, misses no change, and works with every ZooKeeper version.
struct LiveImport {
    let client: ZooKeeperClient
    let mirror: MirroredTree

    /// The result of one pass, that is, one scan of the source ensemble's whole tree.
    struct Pass {
        private(set) var changeCount = 0
        /// The first few changed paths.
        private(set) var examples: [String] = []
        var ephemeralCount = 0

        mutating func changed(_ path: String) {
            changeCount += 1
            if examples.count < 3 { examples.append(path) }
        }
    }

    private static let requestCountMax = 256
    /// How long to wait for unresponsive servers.
    private static let responseTimeout = Duration.seconds(60)
    /// The paths that are not copied. `/zookeeper/config` lists the servers of the old ensemble.
    private static let skipped: Set<String> = ["/zookeeper/config"]
    /// Never deleted from the copy: every Aviary tree has these znodes, even if the source does not.
    private static let kept: Set<String> = ["/zookeeper", "/zookeeper/config", "/zookeeper/quota"]

    /// The ensemble's current state of one znode.
    private struct Answer {
        var path: String
        /// Nil if the znode no longer exists.
        var stat: NodeStat?
        /// The znode's data. This, `access` and `children` are each nil if they were not fetched, because the local
        /// copy already has the current value.
        var data: [UInt8]??
        var access: [AccessRule]?
        var children: [String]?
    }

    /// The local copy's version of one znode. Comparing it with the source ensemble's Stat determines which parts to
    /// fetch.
    private struct Known {
        var path: String
        var node: MirroredTree.Node?
    }

    /// Scans the whole tree once.
    func run(onProgress: (UInt64) -> Void) async throws -> Pass {
        var (pass, waiting, doneCount) = (Pass(), ["/"], UInt64(0))
        // Sync first, because the connected server may be a follower that lags behind acknowledged writes.
        try await MetadataStore.withTimeout(Self.responseTimeout) { try await client.sync() }
        while !waiting.isEmpty {
            var batch: [Known] = []
            while batch.count < Self.requestCountMax, let path = waiting.popLast() {
                let node = try mirror.znode(at: Array(path.utf8))
                batch.append(Known(path: path, node: node))
            }
            let client = client
            let questions = batch
            let answers = try await MetadataStore.withTimeout(Self.responseTimeout) {
                try await withThrowingTaskGroup(of: Answer.self) { group in
                    for known in questions { group.addTask { try await Self.ask(client, known) } }
                    return try await group.reduce(into: [Answer]()) { $0.append($1) }
                }
            }
            for answer in answers { waiting += try take(answer, &pass) }
            doneCount += UInt64(answers.count)
            onProgress(doneCount)
        }
        return pass
    }

    /// Fetches the parts of a znode (data, ACL, children) that differ from the local copy. The Stat is read before the
    /// ACL and the children. If they change in between, the stored Stat is out of date, so the next pass fetches them
    /// again.
    private static func ask(_ client: ZooKeeperClient, _ known: Known) async throws -> Answer {
        var answer = Answer(path: known.path)
        do throws(any Error) {
            var stat: NodeStat
            if let node = known.node {
                guard let found = try await client.exists(known.path) else { return answer }
                stat = found
                if node.mzxid.rawValue != UInt64(bitPattern: stat.modifiedZxid) || !isSame(node, stat) {
                    let fetched = try await client.get(known.path)
                    (answer.data, stat) = (.some(fetched.data), fetched.stat)
                }
            } else {
                let fetched = try await client.get(known.path)
                (answer.data, stat) = (.some(fetched.data), fetched.stat)
            }
            answer.stat = stat
            let isNew = known.node.map { !isSame($0, stat) } ?? true
            if isNew || known.node?.aversion != stat.aclVersion {
                answer.access = try await client.acl(of: known.path)
            }
            if isNew ? stat.childCount > 0 : !hasSameChildren(known.node, stat) {
                answer.children = try await client.children(of: known.path)
            }
            return answer
        } catch {
            guard (error as? AviaryError)?.code == .noNode else { throw error }
            return Answer(path: known.path)
        }
    }

    private static func isSame(_ node: MirroredTree.Node, _ stat: NodeStat) -> Bool {
        node.czxid.rawValue == UInt64(bitPattern: stat.createdZxid)
    }

    /// Returns whether a znode's children are unchanged since it was copied. Comparing the Stats is enough, because
    /// every creation or deletion of a child changes `pzxid` and `cversion`.
    private static func hasSameChildren(_ node: MirroredTree.Node?, _ stat: NodeStat) -> Bool {
        guard let node else { return false }
        return node.pzxid.rawValue == UInt64(bitPattern: stat.childrenZxid) && node.createCount == stat.sequenceCounter
    }

    /// Applies a fetched znode to the copy.
    ///
    /// - Returns: the paths of the children to scan.
    private func take(_ answer: Answer, _ pass: inout Pass) throws -> [String] {
        let path = Array(answer.path.utf8)
        let known = try mirror.znode(at: path)
        let isKept = Self.kept.contains(answer.path)
        guard let stat = answer.stat else {
            if isKept { return [] }
            if known != nil { pass.changed(answer.path) }
            try mirror.delete(path)
            return []
        }
        let owner = ZnodeOwner(rawValue: UInt64(bitPattern: stat.ephemeralOwner))
        guard !owner.isEphemeral else {
            // Ephemeral znodes are not copied. If the local copy has a znode at this path, that was a persistent znode
            // that has since been replaced by the ephemeral one, so delete it.
            if known != nil {
                pass.changed(answer.path)
                try mirror.delete(path)
            }
            return []
        }
        let imported = ImportedStat(
            czxid: Zxid(rawValue: UInt64(bitPattern: stat.createdZxid)),
            mzxid: Zxid(rawValue: UInt64(bitPattern: stat.modifiedZxid)),
            pzxid: Zxid(rawValue: UInt64(bitPattern: stat.childrenZxid)),
            ctime: WallClockTime(rawValue: stat.createdMilliseconds),
            mtime: WallClockTime(rawValue: stat.modifiedMilliseconds), version: stat.version,
            createCount: stat.sequenceCounter, aversion: stat.aclVersion, owner: owner)
        if let known, !Self.isSame(known, stat), answer.path != "/", !isKept { try mirror.delete(path) }
        if answer.data != nil || answer.access != nil {
            pass.changed(answer.path)
            let isThere = try mirror.znode(at: path) != nil
            var (data, access) = isThere ? try mirror.contents(of: path) : (nil, [])
            if let new = answer.data { data = new }
            if let new = answer.access {
                // ZooKeeper replaces a digest's 28-character hash with "x" for clients that lack the admin permission.
                guard !new.contains(where: { $0.scheme == "digest" && $0.identity.hasSuffix(":x") }) else {
                    throw AviaryError(
                        .notAuthorized,
                        """
                        \(answer.path): the ACL's password digests are hidden; authenticate as a superuser with \
                        --auth-file
                        """)
                }
                access = ACL(new).entries
            }
            try mirror.put(path, data, access, imported)
        } else if answer.children != nil {
            pass.changed(answer.path)
            try mirror.change(path, imported)
        }
        let found = try children(of: answer)
        let left = Int(try mirror.znode(at: path)?.childCount ?? 0)
        if answer.children == nil { pass.ephemeralCount += max(0, stat.childCount - left) }
        return found
    }

    private func children(of answer: Answer) throws -> [String] {
        let (path, prefix) = (Array(answer.path.utf8), answer.path == "/" ? "/" : "\(answer.path)/")
        let old = try mirror.childNames(of: path).map { String(decoding: $0, as: UTF8.self) }
        let new = answer.children ?? old
        for name in Set(old).subtracting(new) where !Self.kept.contains(prefix + name) {
            try mirror.delete(Array((prefix + name).utf8))
        }
        return new.map { prefix + $0 }.filter { !Self.skipped.contains($0) }
    }
}

extension NodeStat {
    var sequenceCounter: Int32 { SequenceCounter.of(cversion: childrenVersion, childCount: childCount) }
}

extension LiveImport {
    /// Whether the operator has requested the cutover, by entering a line or closing standard input.
    static var isCutoverRequested: Bool {
        var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
        return poll(&input, 1, 0) > 0
    }

    /// Scans the source tree repeatedly until the operator requests the cutover, and then until a scan finds no change.
    /// Returns that last scan.
    func follow() async throws -> Pass {
        var (isTold, number) = (false, 0)
        while true {
            let wasTold = isTold
            number += 1
            var progress = ProgressReporter()
            let pass = try await run { progress.note("pass \(number)", $0, of: nil, "znodes") }
            if wasTold, pass.changeCount == 0 { return pass }
            isTold = isTold || Self.isCutoverRequested
            printError(
                "pass \(number): \(pass.changeCount) of \(mirror.znodeCount) znodes changed"
                    + (pass.examples.isEmpty
                        ? "" : ", such as \(pass.examples.map { shown($0.utf8) }.joined(separator: ", "))")
                    + (isTold
                        ? "; waiting for a pass without changes" : "; to cut over, stop all writers and press return"))
            if !isTold { try await Task.sleep(for: .seconds(1)) }
        }
    }
}
