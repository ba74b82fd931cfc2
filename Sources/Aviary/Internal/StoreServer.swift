internal import Logging
internal import ReplicaEngine

#if Network
internal import ZooKeeperServer
#endif

/// The optional server of an embedded store. See `AttachedServer`, which a build without the Network trait lacks.
protocol StoreServer: Sendable {
    var port: Int? { get }
    func perform(_ body: @escaping @Sendable () -> Void)
    func stop(closeEngine: @escaping @Sendable () -> Void)
}

#if Network
extension AttachedServer: StoreServer {}
#endif

extension StoreOptions {
    var needsServer: Bool { opensControlSocket || clientPort != nil }

    /// Starts the server if the options ask for one. A failure closes the engine.
    func startServer(for engine: ReplicaEngine) throws(AviaryError) -> (any StoreServer)? {
        #if Network
        guard needsServer else { return nil }
        do {
            let silent = Logger(label: "aviary", factory: { _ in SwiftLogNoOpLogHandler() })
            return try AttachedServer(engine, port: clientPort, logger: logger ?? silent)
        } catch {
            throw AviaryError(.system, error.description)
        }
        #else
        return nil
        #endif
    }

    func checkServer() throws(AviaryError) {
        if let clientPort, !(0...65_535).contains(clientPort) {
            throw AviaryError(.badArguments, "clientPort is \(clientPort), but must be from 0 to 65535")
        }
        #if !Network
        if needsServer {
            throw AviaryError(
                .badArguments, "clientPort and opensControlSocket need networking; enable the Network trait")
        }
        #endif
    }
}
