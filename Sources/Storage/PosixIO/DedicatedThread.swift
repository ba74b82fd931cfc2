internal import CPosix
internal import CoreTypes
internal import Synchronization

/// An operating system thread that runs one closure.
///
/// The thread blocks all signals. The owner must call `join` or `detach`.
package final class DedicatedThread: Sendable {
    private let number: UInt64
    private let isJoined = Atomic<Bool>(false)

    /// The context that is passed to the new thread.
    private final class Body: Sendable {
        let run: @Sendable () -> Void
        init(_ run: @escaping @Sendable () -> Void) { self.run = run }
    }

    /// Starts the thread.
    ///
    /// - Parameters:
    ///  - name: shown by `top` and debuggers, truncated to 15 bytes.
    ///   - niceness: 0 keeps the process's priority; up to 19 for background work.
    package init(name: String, niceness: Int32 = 0, _ run: @escaping @Sendable () -> Void) {
        let body = unsafe Unmanaged.passRetained(Body(run)).toOpaque()
        var started: UInt64 = 0
        let outcome = unsafe aviary_thread_start(
            &started, name, niceness,
            { context in
                guard let context = unsafe context else { return nil }
                let body = unsafe Unmanaged<Body>.fromOpaque(context).takeRetainedValue()
                body.run()
                return nil
            }, body)
        invariant(outcome == 0, "cannot start thread \(name): error \(-outcome); raise the thread limit")
        number = started
    }

    /// The number of CPUs that the threads of this process can keep busy.
    package static var processorCount: Int { ResourceLimits.current.processorCount }

    /// Yields the CPU to other runnable threads.
    package static func yield() { aviary_thread_yield() }

    /// Where the calling thread starts its search for a free resource, so that threads tend to keep separate ones.
    package static var hint: Int {
        get { Int(aviary_thread_hint()) }
        set { aviary_thread_set_hint(Int64(newValue)) }
    }

    /// Waits for the closure to return. Later calls return immediately. The thread must not join itself.
    package func join() {
        let wasJoined = isJoined.exchange(true, ordering: .acquiringAndReleasing)
        if wasJoined { return }
        let outcome = aviary_thread_join(number)
        invariant(outcome == 0, "cannot join a thread: error \(-outcome)")
    }

    /// Lets the thread end on its own, because it may be blocked forever. A later `join` returns immediately.
    package func detach() {
        if !isJoined.exchange(true, ordering: .acquiringAndReleasing) { aviary_thread_detach(number) }
    }

    /// An identifier of the calling thread, for equality comparisons.
    package static var current: UInt64 { aviary_thread_self() }

    deinit {
        assert(isJoined.load(ordering: .acquiring), "a thread was dropped, not joined")
    }
}
