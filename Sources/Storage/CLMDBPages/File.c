// Maps files, and verifies their pages.

#include <CIntrinsics.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "Page.h"

#ifndef MADV_POPULATE_READ
#define MADV_POPULATE_READ 22
#endif

/// The kernel shortens a longer request to the device's read-ahead size.
enum { request_size_max = 128 * 1024 };

size_t aviary_machine_page_size(void) { return (size_t)getpagesize(); }

static size_t checksum_offset(const aviary_file *file, size_t page) {
    return file->page_count * file->page_size + (file->has_checksums ? 4 * page : 0);
}

static size_t map_size(const aviary_file *file) { return checksum_offset(file, file->page_count); }

size_t aviary_file_word_count(const aviary_file *file) { return map_size(file) / file->page_size / 64 + 1; }

/// System calls need an address at the start of one of the machine's pages, which may be larger than the file's.
static void *machine_page_of(const void *address) { return (void *)((uintptr_t)address & -aviary_machine_page_size()); }

static int advise(const aviary_file *file, size_t offset, size_t size, int advice) {
    uint8_t *start = machine_page_of(file->map + offset);
    return madvise(start, (size_t)(file->map + offset + size - start), advice) == 0 ? 0 : errno;
}

int aviary_file_open(aviary_file *file, const char *path, const char *system_path) {
    int descriptor = open(system_path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (descriptor < 0) return errno;
    struct stat status;
    int error = fstat(descriptor, &status) != 0 ? errno : (size_t)status.st_size < map_size(file) ? ENODATA : 0;
    void *map = error ? MAP_FAILED : mmap(NULL, map_size(file), PROT_READ, MAP_SHARED, descriptor, 0);
    if (!error && map == MAP_FAILED) error = errno;
    close(descriptor);
    if (error) return error;
    file->map = map;
    file->path = strdup(path);
    file->system_path = strdup(system_path);
    // Callers request exactly the pages that they need.
    advise(file, 0, map_size(file), MADV_RANDOM);
    return file->path && file->system_path ? 0 : ENOMEM;
}

void aviary_file_close(aviary_file *file) {
    if (file->map) munmap((void *)file->map, map_size(file));
    free(file->path);
    free(file->system_path);
}

void aviary_file_release(const aviary_file *file) { advise(file, 0, map_size(file), MADV_DONTNEED); }

/// Maps bytes, so that an unreadable page is an error and not a SIGBUS. Linux before 5.14 cannot do that, so the bytes are
/// read through a descriptor there.
static bool is_readable(const aviary_file *file, size_t offset, size_t size) {
    int error = advise(file, offset, size, MADV_POPULATE_READ);
    if (error != EINVAL) return error != EFAULT && error != EHWPOISON;
    int descriptor = open(file->system_path, O_RDONLY | O_CLOEXEC);
    if (descriptor < 0) return true;
    uint8_t byte;
    size_t next = offset / 4096 * 4096;
    while (next < offset + size && pread(descriptor, &byte, 1, (off_t)next) == 1) next += 4096;
    close(descriptor);
    return next >= offset + size;
}

static uint32_t checksum(const aviary_file *file, size_t page, const uint8_t *bytes) {
    return aviary_crc32c(seed_of(file, page), bytes, file->page_size);
}

static void mark_loaded(const aviary_file *file, size_t page) {
    __atomic_fetch_or(&file->loaded[page / 64], 1ull << page % 64, __ATOMIC_RELAXED);
}

static size_t checksum_page(const aviary_file *file, size_t page) { return checksum_offset(file, page) / file->page_size; }

static bool needs_checksum_page(const aviary_file *file, size_t page) {
    return file->has_checksums && !is_loaded(file, checksum_page(file, page));
}

bool aviary_is_intact(const aviary_file *file, size_t page, const uint8_t *bytes) {
    if (!file->has_checksums) return true;
    uint32_t expected;
    memcpy(&expected, file->map + checksum_offset(file, page), 4);
    return expected == checksum(file, page, bytes);
}

/// Checks a page that is readable, as its checksum is.
static bool matches(const aviary_file *file, size_t page) {
    if (!aviary_is_intact(file, page, file->map + page * file->page_size)) return false;
    if (needs_checksum_page(file, page)) mark_loaded(file, checksum_page(file, page));
    mark_loaded(file, page);
    return true;
}

bool aviary_file_seal(const aviary_file *file, size_t first, size_t count, uint32_t *checksums) {
    if (!is_readable(file, first * file->page_size, count * file->page_size)) return false;
    for (size_t page = first; page < first + count; page++) {
        checksums[page] = checksum(file, page, file->map + page * file->page_size);
        mark_loaded(file, page);
    }
    return true;
}

static size_t request_size(size_t offset, size_t end) { return end - offset < request_size_max ? end - offset : request_size_max; }

size_t aviary_file_verify(const aviary_file *file, size_t first, size_t count) {
    size_t start = first * file->page_size, end = start + count * file->page_size;
    for (size_t offset = start; count > 1 && offset < end; offset += request_size_max) {
        advise(file, offset, request_size(offset, end), MADV_WILLNEED);
    }
    bool are_readable = is_readable(file, start, end - start);
    bool has_sums = !file->has_checksums || is_readable(file, checksum_offset(file, first), 4 * count);
    for (size_t page = first; page < first + count; page++) {
        if (has_sums && (are_readable || is_readable(file, page * file->page_size, file->page_size)) && matches(file, page)) {
            continue;
        }
        // Other pages may have changed with this one.
        aviary_file_forget_loaded(file);
        return page;
    }
    return first + count;
}

static bool is_cached(const aviary_file *file, size_t offset) {
    unsigned char state;
    return mincore(machine_page_of(file->map + offset), 1, &state) == 0 && state & 1;
}

aviary_outcome aviary_verify_cached(const aviary_file *file, size_t page) {
    if (!is_cached(file, page * file->page_size)) return aviary_outcome_cold;
    if (needs_checksum_page(file, page) && !is_cached(file, checksum_offset(file, page))) return aviary_outcome_cold;
    return matches(file, page) ? aviary_outcome_found : aviary_outcome_corrupt;
}

int aviary_page_cache_error(void) {
    unsigned char state = 0;
    return mincore(machine_page_of(&state), 1, &state) == 0 ? 0 : errno;
}

void aviary_file_forget_loaded(const aviary_file *file) {
    for (size_t word = 0, count = aviary_file_word_count(file); word < count; word++) {
        __atomic_store_n(&file->loaded[word], 0, __ATOMIC_RELAXED);
    }
}

static void request_bytes(int descriptor, size_t start, size_t size, bool waits) {
    for (size_t offset = start; offset < start + size; offset += request_size_max) {
        (void)posix_fadvise(descriptor, (off_t)offset, (off_t)request_size(offset, start + size), POSIX_FADV_WILLNEED);
    }
    uint8_t byte;
    if (waits) (void)!pread(descriptor, &byte, 1, (off_t)(start + size - 1));
}

// This uses a descriptor, because `madvise` and a major page fault both take the lock of the address space. While a
// low-priority thread holds that lock, any allocation that needs it blocks the event loop's `mincore`.
void aviary_file_request(const aviary_file *file, size_t first, size_t count, bool waits) {
    int descriptor = open(file->system_path, O_RDONLY | O_CLOEXEC);
    if (descriptor < 0) return;
    if (needs_checksum_page(file, first + count - 1)) request_bytes(descriptor, checksum_offset(file, first), 4 * count, waits);
    request_bytes(descriptor, first * file->page_size, count * file->page_size, waits);
    close(descriptor);
}
