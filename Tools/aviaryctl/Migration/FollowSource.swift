import ConfigurationParser
import CoreTypes
import Glibc
import PosixIO
import ReplicaEngine
import SystemPackage
import ZooKeeperMigration

/// Fills a feed from ZooKeeper for as long as the process runs, and retries after every failure but a full disk.
struct FollowSource: Sendable {
    let zooKeeper: ZooKeeperSource
    let feed: FollowFeed
    let folder: FilePath
    /// Whether `aviaryctl migrate` has started this import, while no other one loads a snapshot.
    let isSupervised: Bool

    /// A new leader keeps only 500 transactions in memory, so a later reconnection may cost a snapshot.
    private static let retryMicroseconds: UInt32 = 50_000
    /// The assumed speed of a snapshot transfer.
    private static let bytesPerSecond = 10 << 20

    func followFiles(after position: Zxid?, time: WallClockTime) -> Never {
        let follower = ZooKeeperLogFollower(feed, after: position, time: time, folder: folder)
        var due = ContinuousClock.now
        var isVerified = false
        while true {
            do {
                let source = try zooKeeper.reread()
                // ZooKeeper logs each request of this kind.
                if .now >= due {
                    if try noteStandaloneStatus(of: source) { isVerified = true }
                    due = .now + .seconds(5)
                }
                let files = try source.directory(isVerified: isVerified)
                try files.requireLogs()
                try follower.poll(files)
            } catch {
                report(error)
                sleep(1)
                due = .now
            }
            usleep(Self.retryMicroseconds)
        }
    }

    /// Returns whether the server serves.
    private func noteStandaloneStatus(of source: ZooKeeperSource) throws -> Bool {
        guard let status = source.ownStatus, status.isServing else { return false }
        try source.requireMode(of: status)
        feed.update { $0.reportedZxid = status.zxid }
        return true
    }

    func followLeaders(after position: Zxid?) -> Never {
        let observer = ZooKeeperObserver(feed, after: position, folder: folder) { WallClock.now }
        var finder = LeaderFinder()
        var failureCount: UInt32 = 0
        var reloads: [ContinuousClock.Instant] = []
        var isAlone = isSupervised
        while true {
            var hadCopy = observer.position != nil
            var wasAnswered = false
            var prefix = ""
            do {
                let leader = try connect(&finder)
                prefix = "\(leader.name): "
                defer { wasAnswered = leader.hasAnswered }
                try observer.follow(leader)
            } catch {
                if feed.status.link == .following {
                    failureCount = 0
                    hadCopy = true
                    isAlone = false
                } else if !prefix.isEmpty {
                    failureCount = min(failureCount + 1, 10)
                }
                let wantsSnapshot = observer.position == nil && (hadCopy || feed.status.link == .syncing)
                report(error, prefix: prefix)
                if wantsSnapshot, !isAlone || !hadCopy { awaitTurn(&reloads, isAlone: isAlone) }
            }
            // A forwarder without a leader behind it must not delay the search for long.
            usleep(Self.retryMicroseconds << (prefix.isEmpty ? 0 : wasAnswered ? failureCount : min(failureCount, 3)))
            while feed.isFull { usleep(Self.retryMicroseconds) }
        }
    }

    /// A snapshot replaces the copy, which a cutover in progress needs. It also loads the leader, so the imports take
    /// turns in the order of their server IDs.
    private func awaitTurn(_ reloads: inout [ContinuousClock.Instant], isAlone: Bool) {
        reloads.removeAll { $0 < .now - .seconds(3_600) }
        let configuration = zooKeeper.configuration
        let own = try? ZooKeeperConfiguration.serverID(in: folder.removingLastComponent().string)
        let id = (own ?? (try? configuration.ownEntry())?.member.id)?.rawValue ?? 0
        let ids = configuration.servers.map(\.member.id.rawValue).sorted()
        let rank = isAlone ? 0 : ids.firstIndex(of: id) ?? ids.count + id % 9
        let seconds = (10 << min(reloads.count, 6)) + rank * (10 + feed.status.storeByteCount / Self.bytesPerSecond)
        reloads.append(.now)
        feed.update { $0.detail += "; retrying in \(seconds) s" }
        sleep(UInt32(clamping: seconds))
    }

    /// Resolves `FollowFeed.Status.unlistedCloses` over a second connection, while the first keeps the copy current.
    func findParents() -> Never {
        let observer = ZooKeeperObserver(feed, after: nil, folder: folder) { WallClock.now }
        var finder = LeaderFinder()
        var resolved: Set<Zxid> = []
        var failureCount: UInt32 = 0
        while true {
            usleep(Self.retryMicroseconds << failureCount)
            let status = feed.status
            guard status.link == .following, ![[], resolved].contains(status.unlistedCloses) else { continue }
            do {
                try observer.findParents(ofCloses: status.unlistedCloses, at: try connect(&finder))
                resolved = status.unlistedCloses
                failureCount = 0
            } catch {
                failureCount = min(failureCount + 1, 10)
                if failureCount == 10 { feed.fail(EngineError(.stopped, "cannot read a second snapshot: \(error)")) }
            }
        }
    }

    private func connect(_ finder: inout LeaderFinder) throws -> QuorumConnection {
        let source = try zooKeeper.reread()
        let (socket, server) = try finder.find(in: source, hasDigest: feed.status.digest != .none)
        return try QuorumConnection(socket, to: server, of: source, backlogByteCountMax: feed.byteCountMax)
    }

    private func report(_ error: any Error, prefix: String = "") {
        if let error = error as? EngineError, error.kind == .diskFull { feed.fail(error) }
        feed.update {
            $0.link = .disconnected
            $0.detail = prefix + "\(error)"
        }
    }
}
