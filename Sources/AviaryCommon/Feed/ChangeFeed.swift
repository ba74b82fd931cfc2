package import ZooKeeperWire

/// The committed transactions under a path, in zxid order, with no gap and no duplicate.
///
/// The iterator pulls one page at a time, so a slow consumer costs the store no memory. The sequence ends when its task
/// is cancelled. It throws `AviaryError`:
/// - `positionTooOld` if the changes after its position are no longer retained, or the position is from another history.
/// - `feedDisabled` if the store or server records no feed.
/// - `badArguments` for an invalid path, or a zxid that the cluster has not reached.
/// - the errors of a read, such as `closed` and `timedOut`. The iterator keeps its position after an error.
public struct ChangeFeed: AsyncSequence, Sendable {
    package typealias Fetch = @Sendable (FeedPosition) async throws -> ChangePage

    private let store: any CoordinationStore
    private let path: String
    private let zxid: Int64
    private let clientPath: (@Sendable (String) -> String)?
    private let fetch: Fetch
    /// Zero if it is not known yet.
    fileprivate var history: Int64 = 0
    private var progressInterval: Duration?

    /// The pause between two pages while the tree is changing, which lets many transactions share a page.
    private static let batchingPause = Duration.milliseconds(10)
    /// A consumer lets other tasks run after this many transactions, so that a page does not delay the program's writers.
    private static let yieldPeriod = 64
    /// The longest wait for a watch event. A change of an ACL triggers no watch.
    private static let idlePause = Duration.seconds(1)

    package init(
        _ store: any CoordinationStore, path: String, after zxid: Int64,
        clientPath: (@Sendable (String) -> String)? = nil, fetch: @escaping Fetch
    ) {
        (self.store, self.path, self.zxid, self.clientPath, self.fetch) = (store, path, zxid, clientPath, fetch)
    }

    /// Returns a feed that also delivers a transaction without changes, if only other paths have changed for this long.
    /// Storing its position keeps the consumer of a rarely changed subtree within the retention.
    public func reportingProgress(every interval: Duration) -> ChangeFeed {
        var feed = self
        feed.progressInterval = interval
        return feed
    }

    /// Creates an iterator that begins at the feed's zxid. Iterators are independent of each other.
    public func makeAsyncIterator() -> Iterator { Iterator(self) }

    /// An iterator over a change feed.
    public struct Iterator: AsyncIteratorProtocol {
        private enum Pace { case first, behind, following, idle }

        private var feed: ChangeFeed
        private var cursor: FeedCursor
        private var callCount = 0
        private var pace = Pace.first
        private var delivered: (zxid: Int64, time: ContinuousClock.Instant)

        fileprivate init(_ feed: ChangeFeed) {
            self.feed = feed
            cursor = FeedCursor(after: feed.zxid)
            delivered = (feed.zxid, .now)
        }

        /// Returns the next transaction if it has been fetched already.
        package mutating func nextFetched() throws -> CommittedTransaction? {
            guard let zxid = cursor.nextZxid else { return nil }
            let first = try takeChange()
            var transaction = CommittedTransaction(
                zxid: zxid, milliseconds: first.time, changes: [ZnodeChange(first)], history: feed.history)
            while let next = cursor.nextZxid {
                guard next == zxid else { return transaction }
                transaction.changes.append(ZnodeChange(try takeChange()))
            }
            delivered = (zxid, .now)
            return transaction
        }

        private mutating func takeChange() throws -> ChangeRecord {
            do throws(JuteError) {
                var record = try cursor.takeChange()
                if let clientPath = feed.clientPath { record.path = clientPath(record.path) }
                return record
            } catch {
                throw AviaryError(.system, "\(feed.path.short): cannot decode the change feed: \(error)")
            }
        }

        /// Waits for the next transaction. Returns nil if the task is cancelled.
        public mutating func next() async throws -> CommittedTransaction? {
            callCount += 1
            if callCount.isMultiple(of: ChangeFeed.yieldPeriod) { await Task.yield() }
            if !Task.isCancelled, let transaction = try nextFetched() { return transaction }
            return try await fetchNext()
        }

        private mutating func fetchNext() async throws -> CommittedTransaction? {
            while !Task.isCancelled {
                if let transaction = try nextFetched() { return transaction }
                if let interval = feed.progressInterval, cursor.position.zxid > delivered.zxid,
                    delivered.time.duration(to: .now) >= interval
                {
                    delivered = (cursor.position.zxid, .now)
                    return CommittedTransaction(
                        zxid: delivered.zxid, milliseconds: nil, changes: [], history: feed.history)
                }
                do {
                    try await advance()
                } catch {
                    if !Task.isCancelled { throw error }
                }
            }
            return nil
        }

        private mutating func advance() async throws {
            switch pace {
            case .first: try feed.path.checkPath()
            case .behind: await Task.yield()
            case .following: try await Task.sleep(for: ChangeFeed.batchingPause)
            case .idle:
                // The watch only ends the wait. The journal is the source of the changes, so a lost event loses nothing.
                let events = try? await feed.store.watch(feed.path, .subtree)
                defer { events?.cancel() }
                try await readPage()
                guard pace == .idle else { return }
                await withTaskGroup(of: Void.self) { group in
                    group.addTask { try? await Task.sleep(for: ChangeFeed.idlePause) }
                    if let events { group.addTask { _ = try? await events.first { _ in true } } }
                    await group.next()
                    group.cancelAll()
                }
            }
            try await readPage()
        }

        private mutating func readPage() async throws {
            if CallLimit.isOver { throw CallLimit.error(feed.path.short) }
            let position = cursor.position
            var page = try await feed.fetch(position)
            if page.status == .ok, page.newestZxid < position.zxid {
                try await feed.store.sync()
                page = try await feed.fetch(position)
            }
            try check(page)
            if feed.history == 0 { feed.history = page.history }
            cursor.add(page)
            pace = page.position.zxid < page.newestZxid ? .behind : page.position == position ? .idle : .following
        }

        private func check(_ page: ChangePage) throws(AviaryError) {
            let failure = "\(feed.path.short): cannot follow the changes after zxid \(cursor.position.zxid)"
            if feed.history != 0, page.history != 0, page.history != feed.history, page.status != .disabled {
                throw AviaryError(
                    .positionTooOld,
                    "\(failure): the position is from another history, because the store was wiped, restored or "
                        + "replaced; load the current state, and follow from its position")
            }
            switch page.status {
            case .ok:
                guard page.newestZxid < cursor.position.zxid else { return }
                throw AviaryError(
                    .badArguments, "\(failure): the newest zxid is \(page.newestZxid); use a zxid of this cluster")
            case .tooOld:
                throw AviaryError(
                    .positionTooOld,
                    "\(failure): the feed begins after zxid \(page.position.zxid); load the current state, and follow from its position"
                )
            case .disabled:
                throw AviaryError(
                    .feedDisabled,
                    "\(failure): no change feed is recorded; set aviary.feedRetentionMinutes for aviaryd, or "
                        + "feedRetentionSeconds for an embedded store (Apache ZooKeeper has no feed)")
            }
        }
    }
}

/// A store or client that has a change feed.
public protocol ChangeFeedSource: Sendable {
    /// Returns the transactions after `zxid` that changed the znode at `path` or its descendants. The znode does not
    /// have to exist. To resume later, prefer a ``ChangePosition``: a zxid cannot show that the store was wiped.
    ///
    /// - Parameters:
    ///   - path: the root of the subtree.
    ///   - zxid: that of a read view, or of the last transaction that the caller has processed, at any replica.
    func changes(under path: String, after zxid: Int64) -> ChangeFeed
}

extension ChangeFeedSource {
    /// Returns the transactions after a position that changed the znode at `path` or its descendants.
    ///
    /// - Parameters:
    ///   - path: the root of the subtree, which does not have to exist.
    ///   - position: that of a read view, or of the last transaction that the caller has processed, at any replica.
    public func changes(under path: String, after position: ChangePosition) -> ChangeFeed {
        var feed = changes(under: path, after: position.zxid)
        feed.history = position.history
        return feed
    }
}
