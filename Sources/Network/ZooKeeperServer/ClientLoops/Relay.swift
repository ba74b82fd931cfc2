import NIOCore
import NIOPosix
import PosixIO
import Synchronization
import SystemPackage

/// Who is sent messages by a `Relay`.
protocol RelayReceiver: AnyObject, Sendable {
    associatedtype Message: Sendable

    func receive(_ message: Message)
}

/// Carries messages from one event loop to another, in order; all of a turn cross together.
///
/// A byte in a pipe announces them, so they take their turn with the other loop's sockets. Tasks would not: a loop runs those until
/// there are none, and under load would never hear its peers.
final class Relay<Receiver: RelayReceiver>: ChannelInboundHandler, @unchecked Sendable {
    // `waiting` is confined to `source`, `taken` to `target`; `sent` is guarded by `lock`.

    typealias InboundIn = ByteBuffer

    let source: any EventLoop
    private let target: any EventLoop
    private let pipe: (readEnd: SystemPackage.FileDescriptor, writeEnd: SystemPackage.FileDescriptor)
    private let lock = Lock()
    private var waiting: [(Receiver, Receiver.Message)] = []
    /// Invariant: unless this is empty, a byte is in the pipe, or about to be written or acted upon.
    private var sent: [(Receiver, Receiver.Message)] = []
    private var taken: [(Receiver, Receiver.Message)] = []
    /// Batches that were handed over: the only times that the two loops touch the same lock.
    let crossingCount = Atomic<UInt64>(0)

    init(from source: any EventLoop, to target: any EventLoop) throws {
        self.source = source
        self.target = target
        pipe = try SystemPackage.FileDescriptor.pipe()
    }

    deinit { try? pipe.writeEnd.close() }

    /// Messages are delivered until the channel is closed. Once.
    func start() -> EventLoopFuture<any Channel> {
        NIOPipeBootstrap(group: target)
            .channelOption(.maxMessagesPerRead, value: 1)
            .channelInitializer { $0.pipeline.addHandler(self) }
            .takingOwnershipOfDescriptor(input: pipe.readEnd.rawValue)
    }

    // MARK: The source

    func send(_ message: Receiver.Message, to receiver: Receiver) {
        source.assertInEventLoop()
        if waiting.isEmpty { source.execute { self.flush() } }
        waiting.append((receiver, message))
    }

    /// Does not wait for the end of the turn.
    func flush() {
        guard !waiting.isEmpty else { return }
        lock.lock()
        let isFirst = sent.isEmpty
        if isFirst { swap(&sent, &waiting) } else { sent += waiting }
        lock.unlock()
        waiting.removeAll(keepingCapacity: true)
        crossingCount.add(1, ordering: .relaxed)
        // It fails only when the other loop has ended.
        if isFirst { _ = try? withUnsafeBytes(of: UInt8(0)) { try pipe.writeEnd.write($0) } }
    }

    // MARK: The target

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { deliver() }

    func channelInactive(context: ChannelHandlerContext) { deliver() }

    private func deliver() {
        lock.lock()
        swap(&sent, &taken)
        lock.unlock()
        for (receiver, message) in taken { receiver.receive(message) }
        taken.removeAll(keepingCapacity: true)
    }
}
