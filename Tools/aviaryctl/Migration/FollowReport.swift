import CoreTypes
import Glibc
import ZooKeeperMigration

/// Prints the state of a followed copy when it changes, and periodically.
struct FollowReport {
    let json: Bool

    func run(_ feed: FollowFeed) -> Never {
        var (last, due) = (feed.status, ContinuousClock.now)
        while true {
            usleep(25_000)
            let status = feed.status
            let isSame = (status.phase, status.detail, status.digest) == (last.phase, last.detail, last.digest)
            if isSame, .now < due { continue }
            (last, due) = (status, .now + .seconds(json ? 1 : 10))
            print(json ? object(status) : Self.line(status))
        }
    }

    static func line(_ status: FollowFeed.Status) -> String {
        let lag = "lag \(status.pendingCount) transactions and \(status.lagMilliseconds) ms"
        let copy = "zxid \(hexadecimal(status.zxid.rawValue)), \(status.znodeCount) znodes, digest \(status.digest)"
        return switch status.phase {
        case .disconnected: "disconnected: \(status.detail); \(copy)"
        case .syncing: "syncing with \(status.detail)"
        case .loading: "loading: \(lag)"
        case .following: "following \(status.detail): \(copy), \(lag)"
        }
    }

    private func object(_ status: FollowFeed.Status) -> String {
        let isKnown = status.link == .following
        return jsonObject([
            ("state", .text(status.phase.rawValue)), ("detail", .text(status.detail)),
            ("zxid", .number(status.zxid.rawValue)), ("znodes", .number(status.znodeCount)),
            ("digest", .text(status.digest.rawValue)), ("snapshots", .number(UInt64(status.snapshotCount))),
            ("lag_transactions", isKnown ? .number(UInt64(status.pendingCount)) : .none),
            ("lag_ms", isKnown ? .number(status.lagMilliseconds) : .none),
        ])
    }
}
