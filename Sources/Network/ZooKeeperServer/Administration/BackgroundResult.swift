import NIOPosix
import Synchronization

/// The result of blocking work on the shared thread pool. The event loop polls it, because the work can outlive the loop.
final class BackgroundResult<Value: Sendable>: Sendable {
    private let stored = Mutex<Result<Value, any Error>?>(nil)

    init(_ work: @escaping @Sendable () throws -> Value) {
        NIOThreadPool.singleton.submit { [self] _ in
            let result = Result { try work() }
            stored.withLock { $0 = result }
        }
    }

    /// Nil while the work runs.
    var result: Result<Value, any Error>? { stored.withLock { $0 } }
}
