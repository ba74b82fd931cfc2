internal import PosixIO
internal import Synchronization

/// Repeats checks on a thread of its own, which also runs while the program's tasks occupy every core. The thread ends with the last check.
enum Watchdog {
    private struct State {
        var checks: [Int: @Sendable () -> Void] = [:]
        var addedCount = 0
        var hasThread = false
    }

    private static let intervalNanoseconds: UInt64 = 50_000_000
    private static let state = Mutex(State())

    /// Returns the number for `remove`.
    static func add(_ check: @escaping @Sendable () -> Void) -> Int {
        let (number, hadThread) = state.withLock { state in
            state.addedCount += 1
            state.checks[state.addedCount] = check
            return (state.addedCount, exchange(&state.hasThread, with: true))
        }
        if !hadThread { DedicatedThread(name: "aviary-watchdog", run).detach() }
        return number
    }

    static func remove(_ number: Int) { _ = state.withLock { $0.checks.removeValue(forKey: number) } }

    @Sendable private static func run() {
        let timer = WakeSignal()
        while true {
            _ = timer.wait(nanoseconds: intervalNanoseconds)
            let checks = state.withLock { state in
                state.hasThread = !state.checks.isEmpty
                return Array(state.checks.values)
            }
            if checks.isEmpty { return }
            for check in checks { check() }
        }
    }
}
