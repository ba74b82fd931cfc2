import NIOCore
import NIOPosix
import PosixIO
import Synchronization
import SystemPackage

/// The recipient of a `Relay`'s messages.
protocol RelayReceiver: AnyObject, Sendable {
    associatedtype Message: Sendable

    func receive(_ message: Message)
}

/// Carries messages from one event loop to another, in order. All messages of one iteration cross as a batch.
///
/// A byte in a pipe announces each batch, so the target polls it fairly with its sockets. Tasks would be unfair: an
/// event loop runs tasks until none are left, so under load it would never read from its peers.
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
    /// The number of batches passed on. The two loops share the lock only for these.
    let crossingCount = Atomic<UInt64>(0)

    init(from source: any EventLoop, to target: any EventLoop) throws {
        self.source = source
        self.target = target
        pipe = try SystemPackage.FileDescriptor.pipe()
    }

    deinit { try? pipe.writeEnd.close() }

    /// Starts delivering messages, until the returned channel is closed. Call it once.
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

    /// Sends the waiting messages now instead of at the end of the iteration.
    func flush() {
        guard !waiting.isEmpty else { return }
        lock.lock()
        let isFirst = sent.isEmpty
        if isFirst { swap(&sent, &waiting) } else { sent += waiting }
        lock.unlock()
        waiting.removeAll(keepingCapacity: true)
        crossingCount.add(1, ordering: .relaxed)
        // The write fails only if the target loop has shut down.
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
