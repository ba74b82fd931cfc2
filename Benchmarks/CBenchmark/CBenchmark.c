#include "CBenchmark.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <unistd.h>

enum { EVENT_COUNT_MAX = 256 };

int benchmark_poll_create(void) { return epoll_create1(EPOLL_CLOEXEC); }

void benchmark_poll_add(int poll, int descriptor, uint32_t token) {
    epoll_ctl(poll, EPOLL_CTL_ADD, descriptor, &(struct epoll_event){EPOLLIN | EPOLLRDHUP, {.u32 = token}});
}

void benchmark_poll_set_writable(int poll, int descriptor, uint32_t token, bool isWanted) {
    struct epoll_event event = {EPOLLIN | EPOLLRDHUP | (isWanted ? EPOLLOUT : 0), {.u32 = token}};
    epoll_ctl(poll, EPOLL_CTL_MOD, descriptor, &event);
}

int benchmark_poll_wait(int poll, struct benchmark_poll_event *events, int count, int timeoutMilliseconds) {
    struct epoll_event raw[EVENT_COUNT_MAX];
    if (count > EVENT_COUNT_MAX) count = EVENT_COUNT_MAX;
    int got = epoll_wait(poll, raw, count, timeoutMilliseconds);
    for (int index = 0; index < got; index++) {
        uint32_t flags = raw[index].events;
        events[index] = (struct benchmark_poll_event){raw[index].data.u32, flags & ~EPOLLOUT, flags & EPOLLOUT};
    }
    return got;
}

int benchmark_open_file(const char *path, int isDirect, int isSynchronous) {
    int flags = O_RDWR | O_CREAT | O_CLOEXEC;
    if (isDirect) flags |= O_DIRECT;
    if (isSynchronous) flags |= O_DSYNC;
    return open(path, flags, 0600);
}

int benchmark_open_for_direct_reads(const char *path) { return open(path, O_RDONLY | O_DIRECT | O_CLOEXEC); }

void benchmark_shorten_time_slice(void) {
    // `struct sched_attr`, which older C libraries lack.
    struct {
        uint32_t size, policy;
        uint64_t flags;
        int32_t nice;
        uint32_t priority;
        uint64_t runtime, deadline, period;
    } attributes = {sizeof attributes, SCHED_OTHER, .nice = getpriority(PRIO_PROCESS, 0), .runtime = 100000};
    if (sched_getscheduler(0) == SCHED_OTHER) (void)syscall(SYS_sched_setattr, 0, &attributes, 0);
}

int benchmark_wake_create(int isNonblocking) { return eventfd(0, EFD_CLOEXEC | (isNonblocking ? EFD_NONBLOCK : 0)); }

int benchmark_timer_create(void) { return timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK); }

void benchmark_timer_set(int timer, uint64_t nanoseconds) {
    struct itimerspec time = {.it_value = {.tv_sec = nanoseconds / 1000000000, .tv_nsec = nanoseconds % 1000000000}};
    timerfd_settime(timer, TFD_TIMER_ABSTIME, &time, NULL);
}

uint64_t benchmark_raise_file_limit(void) {
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return 0;
    struct rlimit raised = {limit.rlim_max, limit.rlim_max};
    return setrlimit(RLIMIT_NOFILE, &raised) == 0 ? raised.rlim_cur : limit.rlim_cur;
}

int benchmark_spawn(const char *path, char *const arguments[], int output) {
    pid_t parent = getpid();
    int failure[2];
    if (pipe2(failure, O_CLOEXEC) != 0) return -1;
    pid_t child = fork();
    if (child < 0) {
        int saved = errno;
        close(failure[0]);
        close(failure[1]);
        errno = saved;
        return -1;
    }
    if (child == 0) {
        setpgid(0, 0);
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (getppid() != parent) _exit(127);
        sigset_t none;
        sigemptyset(&none);
        sigprocmask(SIG_SETMASK, &none, NULL);
        signal(SIGPIPE, SIG_DFL);
        if (dup2(output, 1) >= 0 && dup2(output, 2) >= 0) execv(path, arguments);
        int code = errno;
        ssize_t ignored = write(failure[1], &code, sizeof code);
        (void)ignored;
        _exit(127);
    }
    close(failure[1]);
    int code = 0;
    ssize_t got = read(failure[0], &code, sizeof code);
    close(failure[0]);
    if (got == (ssize_t)sizeof code) {
        waitpid(child, NULL, 0);
        errno = code;
        return -1;
    }
    return child;
}

uint64_t benchmark_file_system_kind(const char *path) {
    struct statfs information;
    return statfs(path, &information) == 0 ? (uint64_t)information.f_type : 0;
}

int benchmark_flush_output(void) { return fflush(stdout) != 0 || ferror(stdout) ? -1 : 0; }
