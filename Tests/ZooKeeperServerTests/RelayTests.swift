import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import ZooKeeperServer

@Suite("Messages between event loops")
struct RelayTests {
    private final class Receiver: RelayReceiver {
        private let body: @Sendable (Int, Receiver) -> Void

        init(_ body: @escaping @Sendable (Int, Receiver) -> Void) { self.body = body }

        func receive(_ message: Int) { body(message, self) }
    }

    @Test("messages keep their order, and those of one iteration cross as a batch")
    func order() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 2)
        let relay = try Relay<Receiver>(from: group.next(), to: group.next())
        _ = try await relay.start().get()
        let heard = Mutex<[Int]>([])
        let done = relay.source.makePromise(of: Void.self)
        let receiver = Receiver { number, _ in
            heard.withLock { $0.append(number) }
            if number == 9_999 { done.succeed() }
        }
        for turn in 0..<100 {
            try await relay.source.submit { for number in 0..<100 { relay.send(turn * 100 + number, to: receiver) } }
                .get()
        }
        try await done.futureResult.get()
        try await group.shutdownGracefully()
        #expect(heard.withLock { $0 } == Array(0..<10_000))
        #expect(relay.crossingCount.load(ordering: .relaxed) == 100)
    }

    @Test("a constant stream of messages does not starve the event loop's sockets")
    func fairness() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let relay = try Relay<Receiver>(from: group.next(), to: group.next())
        _ = try await relay.start().get()
        let isAccepted = Atomic(false)
        let listener = try await ServerBootstrap(group: group).childChannelInitializer { channel in
            isAccepted.store(true, ordering: .relaxed)
            return channel.eventLoop.makeSucceededVoidFuture()
        }.bind(host: "127.0.0.1", port: 0).get()
        let address = try #require(listener.localAddress)
        let last = relay.source.makePromise(of: Int.self)
        let receiver = Receiver { number, receiver in
            if number == 0 { _ = ClientBootstrap(group: group).connect(to: address) }
            if isAccepted.load(ordering: .relaxed) || number == 100_000 { return last.succeed(number) }
            relay.send(number + 1, to: receiver)
        }
        relay.source.execute { relay.send(0, to: receiver) }
        #expect(try await last.futureResult.get() < 100_000)
        try await group.shutdownGracefully()
    }
}
