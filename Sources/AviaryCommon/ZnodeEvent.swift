/// The changes that a watch reports.
public enum WatchScope: Hashable, Sendable {
    /// A one-time watch for the znode's next creation, deletion or data change.
    case nextChange
    /// A one-time watch for the next creation or deletion of a child, or the deletion of the znode itself.
    case nextChildrenChange
    /// A persistent watch for all changes to the znode and its list of children.
    case node
    /// A persistent recursive watch for all creations, deletions and data changes of the znode and its descendants.
    case subtree
}

/// A change that a watch reports.
public struct ZnodeEvent: Hashable, Sendable {
    /// The kind of change.
    public enum Kind: Hashable, Sendable {
        /// The znode was created.
        case created
        /// The znode was deleted.
        case deleted
        /// The znode's data was set.
        case dataChanged
        /// A child was created or deleted.
        case childrenChanged
    }

    /// The kind of change.
    public var kind: Kind
    /// The path of the znode that changed.
    public var path: String
    /// The zxid of the change.
    public var zxid: Int64

    package init(_ kind: Kind, path: String, zxid: Int64) {
        self.kind = kind
        self.path = path
        self.zxid = zxid
    }
}

/// The events of a watch, in the order of the changes.
///
/// Events are never dropped silently. If more than 65,536 events are buffered, the sequence ends with the error
/// `overflow`, and the program must read the watched znodes again. The sequence ends without an error when the store is
/// closed, or after the event of a one-time watch.
///
/// The watch is removed when you call `cancel()`, when the task that awaits its next event is cancelled, or when the
/// last reference to the sequence is released. Leaving a loop directly over `store.watch(...)` therefore removes the
/// watch. A loop over a stored sequence can be entered again.
public struct ZnodeEvents: AsyncSequence, Sendable {
    /// The maximum number of buffered events.
    public static let waitingCountMax = 65_536

    /// The store or client, which is retained so that it stays open while the watch exists.
    let owner: any Sendable
    let stream: AsyncThrowingStream<ZnodeEvent, any Error>
    let continuation: AsyncThrowingStream<ZnodeEvent, any Error>.Continuation

    /// - Parameter owner: the object to retain while the watch exists.
    package init(owner: any Sendable) {
        self.owner = owner
        (stream, continuation) = AsyncThrowingStream.makeStream(
            bufferingPolicy: .bufferingOldest(ZnodeEvents.waitingCountMax))
    }

    /// - Parameter body: called when the sequence ends or is released.
    package func onEnd(_ body: @escaping @Sendable () -> Void) { continuation.onTermination = { _ in body() } }

    /// Removes the watch. The sequence ends after the events that are already buffered.
    public func cancel() { continuation.finish() }

    /// An iterator over the events of a watch.
    public struct Iterator: AsyncIteratorProtocol {
        let owner: any Sendable
        var base: AsyncThrowingStream<ZnodeEvent, any Error>.Iterator

        /// Returns the next event, or nil at the end.
        ///
        /// - Throws: `AviaryError`: `overflow`, or `stopped` if the store stopped itself.
        public mutating func next() async throws -> ZnodeEvent? { try await base.next() }
    }

    /// Creates an iterator. Use only one iterator at a time.
    public func makeAsyncIterator() -> Iterator { Iterator(owner: owner, base: stream.makeAsyncIterator()) }
}

/// The producer's end of a sequence of events.
package struct WatchStream: Sendable {
    let continuation: AsyncThrowingStream<ZnodeEvent, any Error>.Continuation
    package let firesOnce: Bool

    package init(_ events: ZnodeEvents, firesOnce: Bool) {
        continuation = events.continuation
        self.firesOnce = firesOnce
    }

    /// Delivers an event, or ends the sequence with `overflow` if the buffer is full.
    package func send(_ event: ZnodeEvent) {
        if case .dropped = continuation.yield(event) {
            continuation.finish(
                throwing: AviaryError(
                    .overflow,
                    """
                    more than \(ZnodeEvents.waitingCountMax) events are buffered; read the znodes again and set \
                    a new watch
                    """))
        } else if firesOnce {
            continuation.finish()
        }
    }

    package func end(_ error: AviaryError?) { continuation.finish(throwing: error) }
}
