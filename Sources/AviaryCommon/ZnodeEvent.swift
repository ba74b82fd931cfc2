/// What a watch waits for.
public enum WatchScope: Hashable, Sendable {
    /// The znode's next creation, deletion or change of data; then the sequence ends.
    case nextChange
    /// The next creation or deletion of a child, or the deletion of the znode itself; then the sequence ends.
    case nextChildrenChange
    /// All changes of the znode and of its list of children.
    case node
    /// All creations, deletions and changes of data of the znode and of everything below it.
    case subtree
}

/// A change that a watch waited for.
public struct ZnodeEvent: Hashable, Sendable {
    /// What changed.
    public enum Kind: Hashable, Sendable {
        /// The znode was created.
        case created
        /// The znode was deleted.
        case deleted
        /// Its data was set.
        case dataChanged
        /// A child was created or deleted.
        case childrenChanged
    }

    /// What changed.
    public var kind: Kind
    /// Of which znode.
    public var path: String
    /// By which command.
    public var zxid: Int64

    package init(_ kind: Kind, path: String, zxid: Int64) {
        self.kind = kind
        self.path = path
        self.zxid = zxid
    }
}

/// The events of a watch, in the order of the changes.
///
/// Never drops an event in silence: if more than 65 536 wait to be taken, the sequence ends with the error `overflow`,
/// and the program reads anew what it watches. It ends without an error when the store is closed, or, for a watch that
/// fires once, after its event.
///
/// The watch ends by `cancel()`, with the task that waits for its next event, and when nobody refers to the sequence any
/// more: a loop over `store.watch(...)` itself ends it when it is left, one over a variable can be entered again.
public struct ZnodeEvents: AsyncSequence, Sendable {
    /// Events that may wait to be taken.
    public static let waitingCountMax = 65_536

    /// Open for as long as somebody watches it.
    let owner: any Sendable
    let stream: AsyncThrowingStream<ZnodeEvent, any Error>
    let continuation: AsyncThrowingStream<ZnodeEvent, any Error>.Continuation

    /// - Parameter owner: kept for as long as somebody watches.
    package init(owner: any Sendable) {
        self.owner = owner
        (stream, continuation) = AsyncThrowingStream.makeStream(
            bufferingPolicy: .bufferingOldest(ZnodeEvents.waitingCountMax))
    }

    /// - Parameter body: called once nobody takes events any more.
    package func onEnd(_ body: @escaping @Sendable () -> Void) { continuation.onTermination = { _ in body() } }

    /// Ends the watch: the sequence ends behind the events that wait already.
    public func cancel() { continuation.finish() }

    /// Takes events, one after the other.
    public struct Iterator: AsyncIteratorProtocol {
        let owner: any Sendable
        var base: AsyncThrowingStream<ZnodeEvent, any Error>.Iterator

        /// The next event; nil at the end.
        ///
        /// - Throws: `AviaryError`: `overflow`, or `stopped` when the store stopped by itself.
        public mutating func next() async throws -> ZnodeEvent? { try await base.next() }
    }

    /// Begins to take events. One at a time.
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

    /// Hands an event over, or ends the sequence where that would lose one.
    package func send(_ event: ZnodeEvent) {
        if case .dropped = continuation.yield(event) {
            continuation.finish(
                throwing: AviaryError(
                    .overflow, "more than \(ZnodeEvents.waitingCountMax) events wait; read anew what is watched"))
        } else if firesOnce {
            continuation.finish()
        }
    }

    package func end(_ error: AviaryError?) { continuation.finish(throwing: error) }
}
