internal import CPosix
internal import Synchronization

/// The `SCHED_IDLE` scheduling class, whose threads run only when no other thread wants the CPU; see sched(7).
///
/// A high niceness shortens a thread's time slices, but a waking thread may still wait milliseconds for one to end. An
/// idle-class thread is preempted at once, and the kernel counts its CPU as free when it places other threads.
///
/// On a saturated machine, such a thread hardly runs. Use this class only for work that a supervisor monitors. The
/// supervisor must call `leave` if the work stalls, and must never wait for a lock that the idle thread holds. Leaving
/// requires `CAP_SYS_NICE`, or an `RLIMIT_NICE` that covers the thread's niceness.
package enum IdleClass {
    /// Returns whether threads with this niceness may use `SCHED_IDLE`. They may only if the process has the privilege
    /// to move them back to the normal class. Tests that on a temporary thread. Thread-safe.
    ///
    /// If the process drops its privileges later, `enter` and `leave` return false.
    package static func isAllowed(niceness: Int32) -> Bool {
        let isBack = Atomic(false)
        let probe = DedicatedThread(name: "aviary-probe", niceness: niceness) {
            guard enter() else { return }
            isBack.store(leave(current), ordering: .relaxed)
        }
        probe.join()
        return isBack.load(ordering: .relaxed)
    }

    /// The kernel's thread ID of the calling thread.
    package static var current: Int32 { aviary_thread_number() }

    /// Moves the calling thread into the idle class.
    ///
    /// - Returns: false, without moving the thread, if the process lacks the privilege to move it back later, or if the
    ///   thread is not in the normal class.
    package static func enter() -> Bool {
        // First check that the process could move the thread back out of `SCHED_IDLE`. The check does not enter the
        // class, because on a busy machine the thread would then hardly run, and might be unable to leave.
        aviary_thread_can_raise_priority() == 1 && aviary_thread_enter_idle_class() == 0
    }

    /// Moves a running thread back to the normal class, unless it is already there. Any thread may call this.
    ///
    /// - Returns: false if the kernel refuses.
    package static func leave(_ thread: Int32) -> Bool { aviary_thread_leave_idle_class(thread) == 0 }
}
