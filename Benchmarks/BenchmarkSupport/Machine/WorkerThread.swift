import Glibc

/// A POSIX thread that computes one value. Destroying it joins the thread, unless it is detached.
final class WorkerThread<Value> {
    private let stop: StopFlag
    private var thread: pthread_t?
    /// Only the thread writes the outcome, and the thread is joined before it is read.
    private let outcome: () throws -> Value

    /// Starts work that must return once its flag is raised. `join` raises the flag.
    init(untilJoined work: @escaping (StopFlag) throws -> Value) throws {
        var result = Result<Value, any Error>.failure(BenchmarkError("the worker did not run"))
        let flag = StopFlag()
        stop = flag
        outcome = { try result.get() }
        thread = try ThreadBody { result = Result { try work(flag) } }.start()
    }

    convenience init(_ work: @escaping () throws -> Value) throws { try self.init(untilJoined: { _ in try work() }) }

    deinit { join() }

    /// Waits for the work to return.
    func join() {
        stop.raise()
        if let thread = thread.take() { pthread_join(thread, nil) }
    }

    /// Joins the thread, and returns its value or throws its error.
    func value() throws -> Value {
        join()
        return try outcome()
    }

    /// Lets the thread finish on its own.
    func detach() { if let thread = thread.take() { pthread_detach(thread) } }
}

/// Passes a closure to `pthread_create`, whose C function cannot be generic.
private final class ThreadBody {
    private let run: () -> Void

    init(_ run: @escaping () -> Void) { self.run = run }

    func start() throws -> pthread_t {
        var thread = pthread_t()
        let code = pthread_create(&thread, nil, { ThreadBody.enter($0) }, Unmanaged.passRetained(self).toOpaque())
        guard code == 0 else { throw BenchmarkError.system("pthread_create", "", code: code) }
        return thread
    }

    private static func enter(_ argument: UnsafeMutableRawPointer?) -> UnsafeMutableRawPointer? {
        if let argument { Unmanaged<ThreadBody>.fromOpaque(argument).takeRetainedValue().run() }
        return nil
    }
}

/// Moves the calling thread to `SCHED_IDLE`, so that any other thread preempts it immediately.
func setIdlePriority() {
    var none = sched_param()
    sched_setscheduler(0, 5, &none)
}
