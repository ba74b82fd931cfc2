import Glibc

/// A small `LD_PRELOAD` library that intercepts a server's C library calls and counts them in a file.
///
/// The library is compiled on demand, so the server is the same binary that users run and this tool remains a single
/// file.
struct Interposer {
    private let directory: String

    /// Counts allocations.
    static func allocations(directory: String) throws -> Interposer {
        try Interposer(
            directory,
            """
            void *__libc_malloc(size_t), *__libc_calloc(size_t, size_t);
            void *__libc_realloc(void *, size_t), *__libc_memalign(size_t, size_t);
            void *malloc(size_t size) { count(); return __libc_malloc(size); }
            void *calloc(size_t times, size_t size) { count(); return __libc_calloc(times, size); }
            void *realloc(void *old, size_t size) { count(); return __libc_realloc(old, size); }
            void *aligned_alloc(size_t alignment, size_t size) { count(); return __libc_memalign(alignment, size); }
            int posix_memalign(void **made, size_t alignment, size_t size) {
                return (*made = aligned_alloc(alignment, size)) ? 0 : ENOMEM;
            }
            """)
    }

    /// Delays and counts synced writes: `fsync`, `fdatasync`, and `pwrite` to a file opened with `O_DSYNC`.
    static func slowDisk(microseconds: Int, directory: String) throws -> Interposer {
        let interposer = try Interposer(
            directory,
            """
            static volatile unsigned long *microseconds;
            __attribute__((constructor)) static void map_delay(void) { microseconds = map("AVIARY_BENCH_DELAY"); }
            static void delay(void) {
                count();
                if (!microseconds || !*microseconds) return;
                // A sleep is otherwise 50 microseconds longer than it was asked to be.
                int slack = prctl(PR_GET_TIMERSLACK);
                prctl(PR_SET_TIMERSLACK, 1L);
                usleep(*microseconds);
                prctl(PR_SET_TIMERSLACK, (long)slack);
            }
            int fsync(int file) { delay(); return syscall(SYS_fsync, file); }
            int fdatasync(int file) { delay(); return syscall(SYS_fdatasync, file); }
            ssize_t pwrite(int file, const void *bytes, size_t size, off_t offset) {
                if (fcntl(file, F_GETFL) & O_DSYNC) delay();
                return syscall(SYS_pwrite64, file, bytes, size, offset);
            }
            ssize_t pwrite64(int, const void *, size_t, off_t) __attribute__((alias("pwrite")));
            """)
        try interposer.setDelay(microseconds: microseconds)
        return interposer
    }

    /// Changes the delay of `slowDisk`, also in running processes, which have mapped the file.
    func setDelay(microseconds: Int) throws {
        let file = open(delayPath, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw BenchmarkError.system("create", delayPath) }
        defer { close(file) }
        var value = microseconds
        guard write(file, &value, 8) == 8 else { throw BenchmarkError.system("write", delayPath) }
    }

    private var delayPath: String { "\(directory)/delay" }

    private static let counter = """
        #include <errno.h>
        #include <fcntl.h>
        #include <stdlib.h>
        #include <sys/mman.h>
        #include <sys/prctl.h>
        #include <sys/syscall.h>
        #include <unistd.h>
        static unsigned long early, *counter = &early;
        static void count(void) { __atomic_fetch_add(counter, 1, __ATOMIC_RELAXED); }
        static unsigned long *map(const char *variable) {
            int file = open(getenv(variable), O_RDWR | O_CREAT, 0600);
            if (file < 0 || ftruncate(file, sizeof early) != 0) abort();
            void *word = mmap(NULL, sizeof early, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
            if (word == MAP_FAILED) abort();
            close(file);
            return word;
        }
        __attribute__((constructor)) static void begin(void) { counter = map("AVIARY_BENCH_COUNTER"); }

        """

    private init(_ parent: String, _ source: String) throws {
        directory = "\(parent)/.interposer"
        try ScratchDirectory.makeEmpty(directory)
        try TextFile.write(Self.counter + source + "\n", to: "\(directory)/library.c")
        try ChildProcess.run(
            ChildProcess.find("cc", package: "gcc libc6-dev"),
            ["-O2", "-shared", "-fPIC", "-o", "\(directory)/library.so", "\(directory)/library.c"],
            logPath: "\(directory)/cc.log")
    }

    func remove() { ScratchDirectory.remove(directory) }

    /// Returns a copy of `recipe` that preloads this library.
    func loaded(into recipe: ServerRecipe) -> ServerRecipe {
        var changed = recipe
        changed.wrapper += [
            "env", "LD_PRELOAD=\(directory)/library.so", "AVIARY_BENCH_COUNTER=\(directory)/\(recipe.name).count",
            "AVIARY_BENCH_DELAY=\(delayPath)",
        ]
        return changed
    }

    /// Returns the number of intercepted calls. Throws if there are none, because the server then bypasses the library.
    func count(of server: MeasuredServer) throws -> UInt64 {
        var count: UInt64 = 0
        let file = open("\(directory)/\(server.name).count", O_RDONLY | O_CLOEXEC)
        defer { close(file) }
        guard read(file, &count, 8) == 8, count > 0 else {
            throw BenchmarkError(
                """
                LD_PRELOAD had no effect on \(server.name); check that it is dynamically linked and that \
                --directory contains no space
                """)
        }
        return count
    }
}
