import Gateway
package import Logging
import NIOCore
import NIOPosix
import PeerTransport
package import ReplicaEngine
import Synchronization

/// The control socket and the ZooKeeper port of an engine that a program embeds.
///
/// The server is confined to its event loop, so the program's driver must use the engine only inside `perform`. The
/// driver still processes completions and closes the engine. All methods block, so call them on a dedicated thread.
package final class AttachedServer: Sendable {
    package struct StartError: Error, CustomStringConvertible {
        package let description: String
    }

    // The calling thread waits while the event loop has the value.
    private struct Handover<Value>: @unchecked Sendable {
        let value: Value
    }

    private let group: MultiThreadedEventLoopGroup
    private let running: RunningServer
    private let isDetached = Atomic(false)

    /// - Parameter port: the ZooKeeper port on the loopback address, or nil for the control socket only.
    package init(_ engine: ReplicaEngine, port: Int?, logger: Logger) throws(StartError) {
        var configuration = ServerConfiguration()
        (configuration.hasPlainPort, configuration.clientPort) = (port != nil, port ?? 0)
        configuration.clientLoopCount = 0
        configuration.dataDirectory = engine.status.dataDirectory
        configuration.logDirectory = engine.options.logDirectory ?? configuration.dataDirectory
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.next()
        let handover = Handover(value: engine)
        do {
            running = try loop.makeFutureWithTask { [configuration] in
                try await RunningServer.start(
                    configuration: configuration, protection: Protection(), on: loop, logger: logger
                ) { _, _ in handover.value }
            }.wait()
        } catch {
            // `RunningServer.start` has closed the engine.
            try? group.syncShutdownGracefully()
            throw StartError(
                description: "cannot listen on \(configuration.clientAddress):\(configuration.clientPort): "
                    + "\(socketErrorText(error)); choose another clientPort")
        }
        self.group = group
        // The program's own commands pass through no lookahead.
        perform { handover.value.reads.isDrivenByServer = false }
    }

    package var port: Int? { running.addresses.first?.port }

    /// Runs `body` on the event loop, and then sends the replies that it produced.
    package func perform(_ body: @escaping @Sendable () -> Void) {
        try? group.next().submit { [self] in
            if isDetached.load(ordering: .relaxed) { body() } else { running.server.value.gateway.asOneTurn(body) }
        }.wait()
    }

    /// Closes the sockets, runs `closeEngine` on the event loop, and ends the loop.
    package func stop(closeEngine: @escaping @Sendable () -> Void) {
        try? group.next().makeFutureWithTask { [running] in try await running.detach() }.wait()
        isDetached.store(true, ordering: .relaxed)
        perform(closeEngine)
        let server = try? group.next().submit { [running] in Handover(value: running.server.value) }.wait()
        try? group.syncShutdownGracefully()
        server?.value.releaseGateway()
    }
}
