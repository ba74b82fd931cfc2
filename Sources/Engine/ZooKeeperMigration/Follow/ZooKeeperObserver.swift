package import CoreTypes
internal import DirectoryTools
internal import PosixIO
package import ReplicaDirectory
package import SystemPackage
internal import ZnodeTree
internal import ZooKeeperWire

/// A blocking connection to the quorum port of ZooKeeper's leader.
package protocol LeaderConnection {
    var name: String { get }

    func send(_ bytes: [UInt8]) throws(EngineError)
    /// Returns at least one byte.
    func receive() throws(EngineError) -> [UInt8]
    /// Called when the leader begins to send regular pings, so that a shorter silence proves a failure.
    func expectPings()
}

/// Receives an ensemble's committed transactions as an observer that no configuration lists. The article *Following*
/// describes the exchange.
package final class ZooKeeperObserver {
    private enum Kind: Int32 {
        case proposal = 2, ack = 3, commit = 4, ping = 5, inform = 8, newLeader = 10, upToDate = 12, diff = 13
        case truncate = 14, snapshot = 15, observerInfo = 16, leaderInfo = 17, ackEpoch = 18, informAndActivate = 19
    }

    private typealias Packet = (kind: Kind?, zxid: Zxid, data: [UInt8])

    /// "AVIARY" in ASCII.
    private static let serverID: Int64 = 0x4156_4941_5259
    private static let protocolVersion: Int32 = 0x10000
    /// Transactions that arrive this much later than usual are piling up in the leader's queue.
    private static let transitMillisecondsMax: Int64 = 10_000

    private let feed: FollowFeed
    private let folder: FilePath
    private let now: () -> WallClockTime
    /// The last zxid in the feed; nil if a snapshot is needed.
    package private(set) var position: Zxid?

    /// - Parameter folder: where a snapshot is kept until it is loaded.
    package init(_ feed: FollowFeed, after position: Zxid?, folder: FilePath, now: @escaping () -> WallClockTime) {
        (self.feed, self.position, self.folder, self.now) = (feed, position, folder, now)
    }

    /// Follows one leader until the connection must be closed, and throws the reason.
    package func follow(_ leader: any LeaderConnection) throws(EngineError) -> Never {
        let stream = ZooKeeperStream(name: leader.name) { _ throws(EngineError) in try leader.receive() }
        if position == nil { try SpaceReserve(folder: folder).require(treeByteCount: 0) }
        let epoch = try register(leader, stream)
        feed.update { ($0.link, $0.detail) = (.syncing, leader.name) }
        var last = try sync(leader, stream, epoch: epoch)
        feed.update { $0.link = .following }
        leader.expectPings()
        var fastest = Int64.max
        while true {
            position = last
            let packet = try read(leader, stream)
            var transit: Int64 = 0
            if let record = try informed(packet, stream), try advance(&last, to: record) {
                let delay = now().rawValue &- record.time.rawValue
                fastest = min(fastest, delay)
                transit = delay &- fastest
                guard !feed.isFull, transit <= Self.transitMillisecondsMax else {
                    throw EngineError(
                        .stopped,
                        "the copy is lagging; disconnected to keep the leader's queue short; if this repeats, "
                            + "raise --max-lag-megabytes")
                }
                feed.push([.transaction(record)])
            }
            feed.update { $0.transitMilliseconds = UInt64(clamping: transit) }
        }
    }

    /// Reads a second snapshot, without storing it, for the parents whose last change was one of `closes`.
    package func findParents(ofCloses closes: Set<Zxid>, at leader: any LeaderConnection) throws(EngineError) {
        let stream = ZooKeeperStream(name: leader.name) { _ throws(EngineError) in try leader.receive() }
        _ = try register(leader, stream)
        let first = try read(leader, stream)
        guard first.kind == .snapshot, closes.allSatisfy({ $0 <= first.zxid }) else {
            throw EngineError(.stopped, "the leader sent no current snapshot")
        }
        var parents: [[UInt8]: Zxid] = [:]
        try ZooKeeperSnapshot.readContents(
            stream, onSession: { _, _ in },
            onNode: { if closes.contains($0.stat.pzxid) { parents[$0.path] = $0.stat.pzxid } })
        feed.push([.parents(parents, ofCloses: closes)])
    }

    /// - Returns: the leader's epoch.
    private func register(_ leader: any LeaderConnection, _ stream: ZooKeeperStream) throws(EngineError) -> UInt64 {
        let info = ByteBuilder()
        info.append(bigEndian: Self.serverID)
        info.append(bigEndian: Self.protocolVersion)
        // A new leader proposes an epoch above every accepted epoch that it is told, so report 0.
        try send(.observerInfo, 0, [UInt8](copying: info.bytes), to: leader)
        let reply: Packet
        do throws(EngineError) { reply = try read(leader, stream) } catch {
            throw EngineError(
                .stopped,
                "\(error); if this persists, check that sslQuorum matches the leader's setting, that the certificate is "
                    + "for this host, and that the leader has quorum.auth.serverRequireSasl=false")
        }
        guard reply.kind == .leaderInfo else { throw EngineError(.stopped, "this is not ZooKeeper's quorum port") }
        // The leader neither counts a current epoch of -1 nor compares it with its own. No log reaches back to zxid -1.
        try send(.ackEpoch, position?.wireValue ?? -1, [0xFF, 0xFF, 0xFF, 0xFF], to: leader)
        return reply.zxid.epoch
    }

    /// Receives what the copy lacks. A leader without a quorum may send transactions that are never committed, so
    /// nothing enters the feed before `upToDate`.
    ///
    /// - Returns: the last zxid.
    private func sync(_ leader: any LeaderConnection, _ stream: ZooKeeperStream, epoch: UInt64) throws(EngineError)
        -> Zxid
    {
        let first = try read(leader, stream)
        // The caller decides when to give up a copy that a cutover could still complete.
        if first.kind == .snapshot, position != nil {
            throw restart("the leader no longer offers the missed transactions")
        }
        guard var last = first.kind == .snapshot ? first.zxid : first.kind == .diff ? position : nil else {
            throw restart(first.kind == .truncate ? "the leader truncated its history" : "the leader sent no history")
        }
        var events = first.kind == .snapshot ? [try download(stream, zxid: last)] : []
        var (byteCount, proposal, quorum): (Int, ZooKeeperLog.Record?, ZooKeeperQuorum?) = (0, nil, nil)
        while case let packet = try read(leader, stream), packet.kind != .upToDate {
            var committed = try informed(packet, stream)
            switch packet.kind {
            case .proposal: proposal = try ZooKeeperLog.Record(packet.data, from: stream)
            case .commit where proposal?.zxid == packet.zxid: committed = proposal
            case .commit: throw restart("the leader committed an unknown transaction")
            case .newLeader:
                quorum = ZooKeeperQuorum(configuration: packet.data)
                try send(.ack, packet.zxid.wireValue, [], to: leader)
            default: break
            }
            guard let committed, try advance(&last, to: committed) else { continue }
            events.append(.transaction(committed))
            byteCount += events[events.count - 1].byteCount
            if byteCount > feed.byteCountMax { throw restart("the missed transactions exceed --max-lag-megabytes") }
        }
        feed.push(events + [.synced(epoch: epoch, quorum)])
        return last
    }

    /// Saves the snapshot at the speed of the network, because the leader queues all commits meanwhile.
    private func download(_ stream: ZooKeeperStream, zxid: Zxid) throws(EngineError) -> FollowFeed.Event {
        let (scratch, purpose) = (try ScratchDirectory(folder.appending("snapshot")), "cannot save the snapshot")
        let path = scratch.path.appending("snapshot." + String(zxid.rawValue, radix: 16))
        let output = try EngineError.ofFiles(purpose) { () throws(FileError) in try ZooKeeperOutput(path) }
        let reserve = SpaceReserve(folder: folder)
        try stream.observe { bytes throws(EngineError) in
            try reserve.require(treeByteCount: output.byteCount)
            unsafe output.bytes.append(bytes.span.bytes)
            try EngineError.ofFiles(purpose) { () throws(FileError) in try output.writeIfLarge() }
        }
        try ZooKeeperSnapshot.readContents(stream, onSession: { _, _ in }, onNode: { _ in })
        try stream.observe(nil)
        guard try stream.field() == Array("BenWasHere".utf8), zxid <= ImportedTree.zxidMax else {
            throw stream.damaged("the snapshot is malformed")
        }
        try EngineError.ofFiles(purpose) { () throws(FileError) in try output.seal() }
        return .snapshot(path, zxid, scratch)
    }

    /// - Returns: false for a duplicate.
    private func advance(_ last: inout Zxid, to record: ZooKeeperLog.Record) throws(EngineError) -> Bool {
        guard record.zxid > last else { return false }
        guard record.zxid.continues(after: last) else { throw restart("transactions after \(last.text) are missing") }
        last = record.zxid
        return true
    }

    private func restart(_ cause: String) -> EngineError {
        position = nil
        return EngineError(.stopped, "\(cause); requesting a snapshot")
    }

    private func informed(_ packet: Packet, _ stream: ZooKeeperStream) throws(EngineError) -> ZooKeeperLog.Record? {
        switch packet.kind {
        case .inform: try ZooKeeperLog.Record(packet.data, from: stream)
        // The ID of the next leader precedes a reconfiguration.
        case .informAndActivate: try ZooKeeperLog.Record(Array(packet.data.dropFirst(8)), from: stream)
        default: nil
        }
    }

    /// Reads a packet, and answers it if it is a ping.
    private func read(_ leader: any LeaderConnection, _ stream: ZooKeeperStream) throws(EngineError) -> Packet {
        let (kind, zxid) = (Kind(rawValue: try stream.int32()), try stream.int64())
        let data = try stream.field() ?? []
        guard try stream.int32() <= 0 else { throw stream.damaged("a packet is malformed") }
        if kind == .ping { try send(.ping, zxid, [], to: leader) }
        return (kind, Zxid(rawValue: UInt64(bitPattern: zxid)), data)
    }

    private func send(_ kind: Kind, _ zxid: Int64, _ data: [UInt8], to leader: any LeaderConnection) throws(EngineError)
    {
        let packet = ByteBuilder()
        packet.append(bigEndian: kind.rawValue)
        packet.append(bigEndian: zxid)
        packet.append(juteBytes: data)
        packet.appendJuteNull()
        try leader.send([UInt8](copying: packet.bytes))
    }
}
