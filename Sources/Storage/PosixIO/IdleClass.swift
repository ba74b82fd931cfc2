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
    /// Returns whether threads with this niceness can leave the class, and so may enter it. Starts a probe thread.
    /// Thread-safe.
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
    /// - Returns: false if the thread could not leave again, or is not currently in the normal class.
    package static func enter() -> Bool {
        // Test the privilege without entering the class. On a busy machine, entering would be slow and possibly
        // irreversible.
        aviary_thread_can_raise_priority() == 1 && aviary_thread_enter_idle_class() == 0
    }

    /// Moves a running thread back to the normal class, unless it is already there. Any thread may call this.
    ///
    /// - Returns: false if the kernel refuses.
    package static func leave(_ thread: Int32) -> Bool { aviary_thread_leave_idle_class(thread) == 0 }
}
