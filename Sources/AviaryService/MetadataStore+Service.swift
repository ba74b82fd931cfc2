public import Aviary
public import ServiceLifecycle

/// Runs a store as a swift-service-lifecycle service. List it before the services that use it, so that it closes last.
///
/// ```swift
/// let group = ServiceGroup(services: [store, worker], gracefulShutdownSignals: [.sigterm], logger: logger)
/// try await group.run()
/// ```
extension MetadataStore: Service {
    /// Runs until the program shuts down, then closes the store.
    ///
    /// - Throws: `AviaryError`: `stopped` if the store stops itself.
    public func run() async throws {
        do {
            try await cancelWhenGracefulShutdown {
                while true {
                    try await Task.sleep(for: .seconds(1))
                    if let reason = try await self.status().stopReason { throw AviaryError(.stopped, reason) }
                }
            }
        } catch is CancellationError {}
        try await close()
    }
}
