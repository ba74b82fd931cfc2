package import CoreTypes
internal import ReplicaDirectory
internal import ZooKeeperWire

/// The transactions that complete a followed copy. The article *Following* has the safety argument.
package struct CutoverPlan {
    /// The tail of the most advanced server.
    package let tail: ZooKeeperTail
    let acceptedEpoch: UInt64
    private(set) var missing: [ZooKeeperLog.Transaction] = []

    /// An older tail may be from an earlier attempt, after which ZooKeeper ran again.
    private static let ageMillisecondsMax: Int64 = 300_000

    package var transactionCount: Int { missing.count }
    package var lastZxid: Zxid { tail.last }

    /// - Parameters:
    ///   - known: the quorums in the follower's configuration and from the last leader; empty if it follows files.
    ///   - position: the copy holds exactly the committed transactions up to this zxid.
    ///   - digest: ZooKeeper's digest of the copy.
    /// - Throws: unless the result is certain to hold every acknowledged write.
    init(
        _ tails: [ZooKeeperTail], known: [ZooKeeperQuorum], position: Zxid, digest: ZooKeeperDigest, now: WallClockTime
    ) throws(EngineError) {
        let voting = tails.filter { $0.quorum?.voters.contains($0.server) ?? true }
        guard let tail = voting.max(by: { $0.isBehind($1) }) else {
            throw EngineError(.stopped, "there is no tail from a voter; run aviaryctl tail-zookeeper on each server")
        }
        self.tail = tail
        acceptedEpoch = tails.map(\.acceptedEpoch).max() ?? 0
        for other in voting { try check(other, isStandalone: known.isEmpty, now: now) }
        var quorums = known + voting.compactMap(\.quorum)
        // A reconfiguration may have taken effect although no configuration file shows it.
        let reconfiguration = try tail.records.last { $0.type == OpCode.reconfig.rawValue }?.decoded()
        if case .setData(_, let data?, _)? = reconfiguration?.changes.first,
            let new = ZooKeeperQuorum(configuration: data)
        {
            quorums.append(new)
        }
        for quorum in quorums { try quorum.require(voting.map(\.server)) }
        try checkOverlap(position, digest: digest)
        for record in tail.records where record.zxid > position { missing.append(try record.decoded()) }
    }

    private func check(_ other: ZooKeeperTail, isStandalone: Bool, now: WallClockTime) throws(EngineError) {
        guard (now.rawValue &- other.readAt.rawValue).magnitude <= Self.ageMillisecondsMax else {
            throw EngineError(
                .stopped,
                "the tail of server \(other.server) was read at \(other.readAt.utcText), so ZooKeeper may have run "
                    + "since; check the clocks, and read the tails again")
        }
        let own = other.records.last
        let twin = tail.records.last { $0.zxid == own?.zxid }
        guard (other.quorum == nil) == isStandalone, twin == nil || twin?.time == own?.time else {
            throw EngineError(.stopped, "the tails are not all from the ZooKeeper that was followed; read them again")
        }
    }

    private func checkOverlap(_ position: Zxid, digest: ZooKeeperDigest) throws(EngineError) {
        let copy = "the copy is at zxid \(position.text), but the tail of server \(tail.server)"
        guard position <= tail.end, position.epoch <= tail.currentEpoch else {
            throw EngineError(
                .stopped, "\(copy), the most advanced, ends at \(tail.end.text); read the tails of all servers again")
        }
        guard position >= tail.start else {
            throw EngineError(
                .stopped,
                "\(copy) begins after \(tail.start.text); read the tails with a larger --megabytes, or restart "
                    + "ZooKeeper and let the copy catch up")
        }
        let last = try tail.records.last { $0.zxid <= position }?.decoded()
        guard position.counter == 0 || last?.zxid ?? position == position, last?.digest.map(digest.matches) ?? true
        else {
            throw EngineError(
                .damaged,
                "\(copy) has another history or digest there; check that the tails are from the ZooKeeper that was "
                    + "followed, or follow again into an empty directory")
        }
    }
}
