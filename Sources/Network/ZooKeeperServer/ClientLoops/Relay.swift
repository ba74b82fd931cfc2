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

/// Carries messages from one event loop to another, in order. All messages of one event-loop iteration are passed as
/// one batch.
///
/// The source announces a batch by writing a byte to a pipe, which the target loop polls together with its sockets, so
/// that both get a fair share. Submitting tasks instead would starve the sockets: an event loop runs tasks until none
/// are left, so under load the engine's loop would never read from its peers.
final class Relay<Receiver: RelayReceiver>: ChannelInboundHandler, @unchecked Sendable {
    // `waiting` is confined to `source`, `taken` to `target`; `sent` is guarded by `lock`.

    typealias InboundIn = ByteBuffer

    let source: any EventLoop
    private let target: any EventLoop
    private let pipe: (readEnd: SystemPackage.FileDescriptor, writeEnd: SystemPackage.FileDescriptor)
    private let lock = Lock()
    private var waiting: [(Receiver, Receiver.Message)] = []
    /// The messages that the source loop has handed over and the target loop has not taken yet. Invariant: if there are
    /// any, the target will wake up, because a wake-up byte is in the pipe, is about to be written, or has just been
    /// read.
    private var sent: [(Receiver, Receiver.Message)] = []
    private var taken: [(Receiver, Receiver.Message)] = []
    /// The number of batches passed from the source loop to the target loop. The two loops take the lock only to pass a
    /// batch, not for each message.
    let crossingCount = Atomic<UInt64>(0)

    init(from source: any EventLoop, to target: any EventLoop) throws {
        self.source = source
        self.target = target
        pipe = try SystemPackage.FileDescriptor.pipe(options: .closeOnExec)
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
