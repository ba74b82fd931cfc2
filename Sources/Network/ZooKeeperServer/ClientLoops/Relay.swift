import NIOCore
import Synchronization

/// Who is sent messages by a `Relay`.
protocol RelayReceiver: AnyObject, Sendable {
    associatedtype Message: Sendable

    func receive(_ message: Message)
}

/// Carries messages from one event loop to another, in order; all of a turn cross in one task.
final class Relay<Receiver: RelayReceiver>: @unchecked Sendable {
    // Confined to `source`, but for the counts.

    let source: any EventLoop
    private let target: any EventLoop
    private var waiting: [(Receiver, Receiver.Message)] = []
    private var isEnded = false
    /// Tasks that were given to the other loop: the only times that the two touch the same lock.
    let crossingCount = Atomic<UInt64>(0)

    init(from source: any EventLoop, to target: any EventLoop) {
        self.source = source
        self.target = target
    }

    func send(_ message: Receiver.Message, to receiver: Receiver) {
        source.assertInEventLoop()
        guard !isEnded else { return }
        if waiting.isEmpty { source.execute { self.flush() } }
        waiting.append((receiver, message))
    }

    /// Does not wait for the end of the turn.
    func flush() {
        guard !waiting.isEmpty else { return }
        let messages = waiting
        waiting = []
        waiting.reserveCapacity(min(messages.count, 64))
        crossingCount.add(1, ordering: .relaxed)
        target.execute { for (receiver, message) in messages { receiver.receive(message) } }
    }

    /// Nothing more is carried: a loop that has ended takes no tasks.
    func end() {
        flush()
        isEnded = true
    }
}
