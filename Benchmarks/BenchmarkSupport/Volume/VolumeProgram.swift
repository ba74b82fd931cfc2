/// The program that models a volume. It serves one file from memory through FUSE, as the backing file of a loop device.
///
/// Requests complete in arrival order, after the latency and two token buckets that each hold one second's worth. A
/// request counts as one operation per 256 KiB. The program is compiled on demand, so the package builds without libfuse.
enum VolumeProgram {
    static let headerDirectory = "/usr/include/fuse3"

    /// Compiles the program to `path`. Its only argument is the file to mount on, and it exits after the unmount.
    static func compile(_ model: VolumeModel, to path: String) throws {
        try TextFile.write(source, to: "\(path).c")
        let limits = [
            "-DCAPACITY=\(model.gibibytes << 30)", "-DOPERATIONS_PER_SECOND=\(model.operationsPerSecond)",
            "-DBYTES_PER_SECOND=\(model.mebibytesPerSecond << 20)", "-DLATENCY=\(model.latencyMicroseconds)e-6",
        ]
        try ChildProcess.run(
            ChildProcess.find("cc", package: "gcc libc6-dev"),
            limits + ["-O2", "-I\(headerDirectory)", "-o", path, "\(path).c", "-lfuse3", "-lm"], logPath: "\(path).log")
    }

    private static let source = """
        #define _GNU_SOURCE
        #define FUSE_USE_VERSION 35
        #include <fuse_lowlevel.h>
        #include <math.h>
        #include <poll.h>
        #include <stdbool.h>
        #include <string.h>
        #include <sys/mman.h>
        #include <sys/prctl.h>
        #include <time.h>

        // The queue is far longer than the number of requests that the kernel keeps in flight.
        enum { IN_FLIGHT_MAX = 1024, QUEUE_LENGTH = 1 << 16, OPERATION_BYTES = 256 << 10 };

        static struct pending {
            fuse_req_t request;
            double due;
            size_t size;
            off_t offset;
            bool is_write;
        } queue[QUEUE_LENGTH];
        static unsigned head, tail;
        static char *blocks;
        // The time at which each token bucket has paid for all requests so far.
        static double operations_paid, bytes_paid;

        static double now(void) {
            struct timespec time;
            clock_gettime(CLOCK_MONOTONIC, &time);
            return time.tv_sec + time.tv_nsec / 1e9;
        }

        static void enqueue(fuse_req_t request, size_t size, off_t offset, bool is_write) {
            double arrival = now();
            double operations = ceil((double)size / OPERATION_BYTES);
            operations_paid = fmax(operations_paid, arrival - 1) + operations / OPERATIONS_PER_SECOND;
            bytes_paid = fmax(bytes_paid, arrival - 1) + (double)size / BYTES_PER_SECOND;
            double due = fmax(arrival, fmax(operations_paid, bytes_paid)) + LATENCY;
            queue[tail++ % QUEUE_LENGTH] = (struct pending){request, due, size, offset, is_write};
        }

        // Replies to the requests that are due, and returns the seconds until the next one.
        static double complete_requests(void) {
            for (; head != tail; head++) {
                struct pending *next = &queue[head % QUEUE_LENGTH];
                double wait = next->due - now();
                if (wait > 0) return wait;
                if (next->is_write) fuse_reply_write(next->request, next->size);
                else fuse_reply_buf(next->request, blocks + next->offset, next->size);
            }
            return 1;
        }

        static void on_init(void *unused, struct fuse_conn_info *connection) {
            connection->max_background = IN_FLIGHT_MAX;
            connection->congestion_threshold = IN_FLIGHT_MAX;
        }

        static void on_getattr(fuse_req_t request, fuse_ino_t inode, struct fuse_file_info *file) {
            struct stat status = {.st_ino = inode, .st_mode = S_IFREG | 0600, .st_nlink = 1, .st_size = CAPACITY};
            fuse_reply_attr(request, &status, 1e6);
        }

        static void on_read(fuse_req_t request, fuse_ino_t inode, size_t size, off_t offset,
                            struct fuse_file_info *file) {
            enqueue(request, size, offset, false);
        }

        static void on_write(fuse_req_t request, fuse_ino_t inode, const char *bytes, size_t size, off_t offset,
                             struct fuse_file_info *file) {
            memcpy(blocks + offset, bytes, size);
            enqueue(request, size, offset, true);
        }

        int main(int count, char **words) {
            // The margin is for a read that crosses the end of the file.
            blocks = mmap(NULL, (size_t)CAPACITY + (4 << 20), PROT_READ | PROT_WRITE,
                          MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
            struct fuse_lowlevel_ops calls = {
                .init = on_init, .getattr = on_getattr, .read = on_read, .write = on_write};
            struct fuse_args arguments = FUSE_ARGS_INIT(1, words);
            struct fuse_session *session = fuse_session_new(&arguments, &calls, sizeof calls, NULL);
            if (blocks == MAP_FAILED || !session || fuse_session_mount(session, words[1]) != 0) return 1;
            prctl(PR_SET_TIMERSLACK, 1000);
            // Otherwise an allocation could wait for writeback to this same volume.
            prctl(PR_SET_IO_FLUSHER, 1, 0, 0, 0);
            struct fuse_buf buffer = {0};
            while (true) {
                double wait = complete_requests();
                struct timespec timeout = {(time_t)wait, fmod(wait, 1) * 1e9};
                struct pollfd kernel = {fuse_session_fd(session), POLLIN};
                if (ppoll(&kernel, 1, &timeout, NULL) <= 0) continue;
                if (fuse_session_receive_buf(session, &buffer) <= 0) return 0;
                fuse_session_process_buf(session, &buffer);
            }
        }

        """
}
