import Glibc

/// A POSIX thread that runs one closure to its end and must be joined or detached.
final class WorkerThread {
    private final class Body {
        let run: () -> Void
        init(_ run: @escaping () -> Void) { self.run = run }
    }

    private var thread = pthread_t()

    init(_ run: @escaping () -> Void) throws {
        let body = Unmanaged.passRetained(Body(run))
        let code = pthread_create(&thread, nil, { WorkerThread.enter($0) }, body.toOpaque())
        guard code == 0 else {
            body.release()
            throw BenchmarkError.system("pthread_create", "", code: code)
        }
    }

    private static func enter(_ argument: UnsafeMutableRawPointer?) -> UnsafeMutableRawPointer? {
        if let argument { Unmanaged<Body>.fromOpaque(argument).takeRetainedValue().run() }
        return nil
    }

    /// Moves the calling thread to `SCHED_IDLE`, so that any other thread preempts it immediately.
    static func setIdlePriority() {
        var none = sched_param()
        sched_setscheduler(0, 5, &none)
    }

    /// Waits for the closure to return.
    func join() { pthread_join(thread, nil) }

    /// Lets the thread finish on its own.
    func detach() { pthread_detach(thread) }
}
