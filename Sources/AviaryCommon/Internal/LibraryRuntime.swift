/// The source of time and random numbers for the library's state machines.
package protocol LibraryRuntime: Sendable {
    /// A monotonic clock.
    var nanoseconds: Int64 { get }

    func schedule(afterNanoseconds: Int64, _ body: @escaping @Sendable () -> Void)
    func randomNumber() -> UInt64
}

/// Runs its timers as tasks, so that they are late whenever the program's own tasks are.
package struct TaskRuntime: LibraryRuntime {
    private static let epoch = ContinuousClock.now

    package init() {}

    package var nanoseconds: Int64 { Int64(Self.epoch.duration(to: .now) / .nanoseconds(1)) }

    package func schedule(afterNanoseconds delay: Int64, _ body: @escaping @Sendable () -> Void) {
        Task.detached {
            try? await Task.sleep(for: .nanoseconds(delay))
            body()
        }
    }

    package func randomNumber() -> UInt64 {
        var generator = SystemRandomNumberGenerator()
        return generator.next()
    }
}
