import DirectoryTools
import Glibc
import PosixIO
import Synchronization

/// Removes the temporary files when the process is interrupted or exits early.
enum ProcessExit {
    private static let received = Atomic<Int32>(0)
    private static let wake = WakeSignal()
    /// Does the work that is not safe in a signal handler, and then lets the signal end the process.
    private static let thread = DedicatedThread(name: "cleanup") { [wake] in
        wake.wait()
        TemporaryFiles.removeAll {
            let number = received.load(ordering: .acquiring)
            signal(number, SIG_DFL)
            var none = sigset_t()
            pthread_sigmask(SIG_SETMASK, &none, nil)
            raise(number)
            // The first process of a container is immune to the default action.
            _exit(128 + number)
        }
    }

    static func install() {
        // Initialize the globals before a handler can use them.
        received.store(0, ordering: .relaxed)
        withExtendedLifetime(thread) {}
        for number in [SIGINT, SIGTERM, SIGHUP] {
            let former = signal(number) { number in
                ProcessExit.received.store(number, ordering: .releasing)
                ProcessExit.wake.signal()
            }
            // Keep a signal ignored, as nohup asks.
            if former != nil { signal(number, former) }
        }
        atexit { TemporaryFiles.removeAll {} }
    }
}
