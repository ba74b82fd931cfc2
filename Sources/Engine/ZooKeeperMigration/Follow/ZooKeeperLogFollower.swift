package import CoreTypes
internal import DirectoryTools
package import ReplicaDirectory
package import SystemPackage

/// Reads the transactions that a standalone ZooKeeper appends to its log files.
package final class ZooKeeperLogFollower {
    private let feed: FollowFeed
    private let folder: FilePath
    /// The last zxid in the feed; nil if a snapshot is needed.
    private var position: Zxid?
    /// The time of that transaction; zero if it came in a snapshot.
    private var time: WallClockTime
    /// Where the last record begins.
    private var cursor: (path: FilePath, offset: UInt64)?
    private var isSynced = false

    /// - Parameter folder: where a snapshot is decompressed.
    package init(_ feed: FollowFeed, after position: Zxid?, time: WallClockTime, folder: FilePath) {
        (self.feed, self.position, self.time, self.folder) = (feed, position, time, folder)
    }

    /// Reads until the log ends or the feed is full. An error may be temporary, because ZooKeeper changes the files.
    package func poll(_ directory: ZooKeeperDirectory) throws(EngineError) {
        var last = if let position { position } else { try loadSnapshot(directory) }
        let files = try directory.files("log.", in: directory.logs)
        // ZooKeeper reuses zxids after it has lost the end of its log, so find the last record again.
        var isConfirmed = time == .zero
        let start = cursor.take()
        reading: for file in files[(files.lastIndex { $0.zxid <= last.rawValue } ?? 0)...] {
            let log = ZooKeeperLog(path: file.path)
            guard let stream = try log.open() else { continue }
            if let start, start.path == file.path { stream.seek(to: start.offset) }
            while case let offset = stream.offset, let record = try log.next(stream) {
                if record.zxid == last, record.time == time { isConfirmed = true }
                if record.zxid > last, !isConfirmed { break reading }
                if record.zxid > last, feed.isFull { return }
                guard record.zxid.continues(after: last) else {
                    if try directory.files("snapshot.", in: directory.snapshots).last?.zxid ?? 0 > last.rawValue {
                        position = nil
                    }
                    throw EngineError(
                        .damaged, "the log lacks the transactions after \(last.text); waiting for a snapshot")
                }
                if record.zxid > last {
                    feed.push([.transaction(record)])
                    (last, time) = (record.zxid, record.time)
                }
                (position, cursor) = (last, (file.path, offset))
            }
        }
        guard isConfirmed else {
            position = nil
            throw EngineError(.damaged, "the log no longer has transaction \(last.text); loading a snapshot")
        }
        try ZooKeeperDirectory.require(last, reaches: feed.status.reportedZxid)
        // A standalone server logs a transaction before it applies it, so the log now covers the snapshot.
        if !isSynced { feed.push([.synced(epoch: 0, nil)]) }
        isSynced = true
        feed.update { ($0.link, $0.detail) = (.following, directory.name) }
    }

    private func loadSnapshot(_ directory: ZooKeeperDirectory) throws(EngineError) -> Zxid {
        if let newest = try directory.files("snapshot.", in: directory.snapshots).last?.path {
            // A compressed snapshot is unpacked first. With this factor, the reserve covers a ratio of 10.
            let factor: UInt64 = ["gz", "snappy"].contains(newest.extension) ? 5 : 1
            try SpaceReserve(folder: folder).require(treeByteCount: factor * ZooKeeperStream(newest).remainingByteCount)
        }
        let scratch = try ScratchDirectory(folder.appending("snapshot"))
        guard let file = try directory.newestSnapshot(scratch, { _ in }) else {
            throw EngineError(
                .directoryNotUsable, "\(directory.snapshots) has no snapshot; restart ZooKeeper to write one")
        }
        let zxid = Zxid(rawValue: file.zxid)
        feed.push([.snapshot(file.path, zxid, scratch)])
        (position, time, cursor, isSynced) = (zxid, .zero, nil, false)
        return zxid
    }
}
