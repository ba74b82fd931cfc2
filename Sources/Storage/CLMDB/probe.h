#ifndef AVIARY_CLMDB_PROBE_H
#define AVIARY_CLMDB_PROBE_H

// Walks LMDB's B-trees without waiting for the disk. See `PageProbe`.

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

/// The pages that one read transaction can reach.
typedef struct {
    const uint8_t *map;
    size_t page_count, page_size, header_size;
    /// LMDB 1.0 counts positions from the end of the page header, and pads keys to an even length.
    bool is_lmdb_1;
    /// One bit for each page that is known to be in the page cache; null to check every page. Threads share it.
    uint64_t *cached;
    /// Whether to check all 64 pages of a word of `cached` together. Requires pages of the machine's size.
    bool checks_neighbors;
} aviary_pages;

typedef struct {
    const uint8_t *key;
    size_t key_size;
    /// The root before the search, and afterwards the page at which the search ended.
    size_t page;
    /// Whether that page is missing from the page cache.
    bool is_cold;
    /// Null if the key was not found. A value in overflow pages has the size 0.
    const uint8_t *value;
    size_t value_size;
} aviary_search;

/// A binary search within one page, for the last entry that is not above the key.
typedef struct {
    aviary_search *search;
    /// The key's first 24 bytes as big-endian words, padded with zeros.
    uint64_t words[3];
    /// `entry` is the one to compare next, and finally the result.
    const uint8_t *page, *entry;
    size_t first, count;
} aviary_bisection;

enum { aviary_search_width = 16, aviary_depth_max = 32, aviary_entry_header = 8, aviary_page_branch = 1 };

static inline size_t aviary_u16(const uint8_t *bytes) { return bytes[0] | (size_t)bytes[1] << 8; }

static inline uint64_t *aviary_lmdb_make_bits(size_t page_count) { return calloc(page_count / 64 + 1, 8); }

static inline void aviary_lmdb_free_bits(uint64_t *bits) { free(bits); }

static inline void aviary_lmdb_forget_cached(aviary_pages pages) {
    for (size_t word = 0; pages.cached && word <= pages.page_count / 64; word++) {
        __atomic_store_n(&pages.cached[word], 0, __ATOMIC_RELAXED);
    }
}

static inline void aviary_note_cached(const aviary_pages *pages, size_t page, uint64_t bits) {
    if (pages->cached) __atomic_fetch_or(&pages->cached[page / 64], bits, __ATOMIC_RELAXED);
}

/// System calls need an address at the start of one of the machine's pages, which may be larger than the file's.
static inline void *aviary_machine_page_of(const uint8_t *address) {
    return (void *)((uintptr_t)address & -(uintptr_t)getpagesize());
}

/// Returns 0 if this process may ask which pages of a map are cached, and otherwise errno.
static inline int aviary_lmdb_probe_error(void *map) {
    unsigned char state;
    return mincore(map, 1, &state) == 0 ? 0 : errno;
}

static inline bool aviary_is_cached(const aviary_pages *pages, size_t page) {
    uint64_t bit = 1ull << page % 64, bits = 0;
    if (pages->cached && __atomic_load_n(&pages->cached[page / 64], __ATOMIC_RELAXED) & bit) return true;
    bool is_wide = pages->checks_neighbors && (page | 63) < pages->page_count;
    size_t first = is_wide ? page / 64 * 64 : page, count = is_wide ? 64 : 1;
    unsigned char states[64];
    void *start = aviary_machine_page_of(pages->map + first * pages->page_size);
    // A page in an unknown state is cold until a loader has set its bit. Without bits, it would stay cold forever.
    if (mincore(start, (count - 1) * pages->page_size + 1, states) != 0) return !pages->cached;
    for (size_t index = 0; index < count; index++) bits |= (uint64_t)(states[index] & 1) << (first + index) % 64;
    if (bits) aviary_note_cached(pages, page, bits);
    return bits & bit;
}

/// Returns an entry of a page. Its header is within the page, even if the page is corrupt.
static inline const uint8_t *aviary_entry(const aviary_pages *pages, const uint8_t *page, size_t index) {
    size_t offset = aviary_u16(page + pages->header_size + 2 * index) + (pages->is_lmdb_1 ? pages->header_size : 0);
    return page + (offset <= pages->page_size - aviary_entry_header ? offset : 0);
}

/// The number of a page's entries; 0 if its header is corrupt.
static inline size_t aviary_entry_count(const aviary_pages *pages, const uint8_t *page) {
    size_t count = (aviary_u16(page + pages->header_size - 4) - (pages->is_lmdb_1 ? 0 : pages->header_size)) / 2;
    return count > (pages->page_size - pages->header_size) / 2 ? 0 : count;
}

/// Whether the entries of the page around `key` descend to its free space, as they do after appends only.
static inline bool aviary_lmdb_is_complete(aviary_pages pages, const void *key) {
    size_t number = ((uintptr_t)key - (uintptr_t)pages.map) / pages.page_size;
    if (number >= pages.page_count) return false;
    const uint8_t *page = pages.map + number * pages.page_size, *header_end = page + pages.header_size;
    size_t count = aviary_entry_count(&pages, page);
    for (size_t index = 1; index < count; index++) {
        if (aviary_u16(header_end + 2 * index) >= aviary_u16(header_end + 2 * (index - 1))) return false;
    }
    return count > 0 && aviary_u16(header_end + 2 * (count - 1)) == aviary_u16(header_end - 2);
}

static inline bool aviary_is_branch(const aviary_pages *pages, const uint8_t *page) {
    return aviary_u16(page + pages->header_size - 6) & aviary_page_branch;
}

/// The page that an entry of a branch page points to.
static inline size_t aviary_child(const uint8_t *entry) {
    return aviary_u16(entry) | aviary_u16(entry + 2) << 16 | aviary_u16(entry + 4) << 32;
}

/// Hides a value's origin from the compiler, which would otherwise turn arithmetic on it into branches.
static inline uint64_t aviary_opaque(uint64_t value) {
    __asm__("" : "+r"(value));
    return value;
}

/// Loads the first 24 bytes of a key as `aviary_bisection.words`. All 24 must be readable.
static inline void aviary_load_words(const uint8_t *key, size_t size, uint64_t words[3]) {
    static const uint64_t masks[6] = {~0ull, ~0ull, ~0ull};
    const uint8_t *mask = (const uint8_t *)masks + (size < 24 ? 24 - size : 0);
    for (int index = 0; index < 3; index++) {
        uint64_t word, kept;
        memcpy(&word, key + 8 * index, 8), memcpy(&kept, mask + 8 * index, 8);
        words[index] = __builtin_bswap64(word & kept);
    }
}

/// Compares the key of `step->entry` with the wanted key.
static inline int aviary_compare_entry(const aviary_pages *pages, const aviary_bisection *step) {
    const uint8_t *key = step->entry + aviary_entry_header;
    size_t size = aviary_u16(step->entry + 6), wanted = step->search->key_size;
    if (size > (size_t)(step->page + pages->page_size - key)) return 1;
    int order = memcmp(key, step->search->key, size < wanted ? size : wanted);
    return order ? order : (size > wanted) - (size < wanted);
}

/// Whether `aviary_compare_entry` is at most 0. The first words usually decide that without an unpredictable branch.
static inline size_t aviary_is_not_above(const aviary_pages *pages, const aviary_bisection *step) {
    const uint8_t *key = step->entry + aviary_entry_header;
    if (__builtin_expect(key + 24 <= step->page + pages->page_size, 1)) {
        uint64_t words[3];
        aviary_load_words(key, aviary_u16(step->entry + 6), words);
        __uint128_t found = (__uint128_t)words[1] << 64 | words[2];
        __uint128_t wanted = (__uint128_t)step->words[1] << 64 | step->words[2];
        uint64_t difference = (words[0] ^ step->words[0]) | (words[1] ^ step->words[1]) | (words[2] ^ step->words[2]);
        size_t is_below = (words[0] < step->words[0]) | ((words[0] == step->words[0]) & (found < wanted));
        if (__builtin_expect(aviary_opaque(difference) != 0, 1)) return aviary_opaque(is_below);
    }
    return aviary_compare_entry(pages, step) <= 0;
}

/// Selects the entry to compare next, and prefetches it.
static inline void aviary_aim(const aviary_pages *pages, aviary_bisection *step) {
    step->entry = aviary_entry(pages, step->page, step->first + step->count / 2);
    __builtin_prefetch(step->entry);
    __builtin_prefetch(step->entry + 31);
}

/// Bisects several pages in lockstep, so that their CPU cache misses overlap.
static inline void aviary_bisect(const aviary_pages *pages, aviary_bisection *steps, size_t count) {
    size_t longest = 0;
    for (aviary_bisection *step = steps; step < steps + count; step++) {
        step->first = 0;
        step->count = aviary_entry_count(pages, step->page);
        if (step->count > longest) longest = step->count;
        for (size_t line = 64; line < pages->header_size + 2 * step->count; line += 64) {
            __builtin_prefetch(step->page + line);
        }
    }
    for (aviary_bisection *step = steps; step < steps + count; step++) aviary_aim(pages, step);
    for (; longest > 1; longest -= longest / 2) {
        for (aviary_bisection *step = steps; step < steps + count; step++) {
            size_t half = step->count / 2;
            step->first += half & aviary_opaque(-aviary_is_not_above(pages, step));
            step->count -= half;
            aviary_aim(pages, step);
        }
    }
}

/// Follows the entry that a bisection found. Returns whether the search continues in a child page.
static inline bool aviary_follow(const aviary_pages *pages, aviary_bisection *step) {
    if (step->count == 0) return false;
    const uint8_t *entry = step->entry;
    size_t number = aviary_u16(entry) | aviary_u16(entry + 2) << 16, flags = aviary_u16(entry + 4);
    if (aviary_is_branch(pages, step->page)) {
        step->search->page = aviary_child(entry);
        return true;
    }
    if (aviary_compare_entry(pages, step) != 0) return false;
    size_t key_size = step->search->key_size, size = flags ? 0 : number;
    size_t start = (size_t)(entry - step->page) + aviary_entry_header + key_size + (pages->is_lmdb_1 & key_size);
    if (start + size > pages->page_size) return false;
    step->search->value = step->page + start;
    step->search->value_size = size;
    for (size_t line = start & ~63ul; line < start + size; line += 64) __builtin_prefetch(step->page + line);
    return false;
}

/// Moves bisections to their searches' pages, and drops those whose page is invalid or not cached. Returns how many
/// remain.
static inline size_t aviary_enter(const aviary_pages *pages, aviary_bisection *steps, size_t count) {
    // A prefetch waits for the address translation. In a loop this short, those waits overlap.
    for (aviary_bisection *step = steps; step < steps + count; step++) {
        size_t number = step->search->page < pages->page_count ? step->search->page : 0;
        step->page = pages->map + number * pages->page_size;
        __builtin_prefetch(step->page);
        if (pages->cached) __builtin_prefetch(&pages->cached[number / 64]);
    }
    size_t entered = 0;
    for (aviary_bisection *step = steps; step < steps + count; step++) {
        aviary_search *search = step->search;
        if (search->page >= pages->page_count) continue;
        search->is_cold = !aviary_is_cached(pages, search->page);
        if (!search->is_cold) steps[entered++] = *step;
    }
    return entered;
}

static inline aviary_bisection aviary_begin(aviary_search *search) {
    aviary_bisection step = {search};
    uint8_t start[24] = {0};
    if (search->key_size > 0) memcpy(start, search->key, search->key_size < 24 ? search->key_size : 24);
    aviary_load_words(start, 24, step.words);
    return step;
}

/// Runs each search until it reaches a leaf, an invalid page, or a page that is not in the page cache.
static inline void aviary_lmdb_probe(aviary_pages pages, aviary_search *searches, size_t search_count) {
    for (size_t next = 0; next < search_count;) {
        aviary_bisection steps[aviary_search_width];
        size_t count = 0;
        while (count < aviary_search_width && next < search_count) steps[count++] = aviary_begin(&searches[next++]);
        for (int depth = 0; count > 0 && depth < aviary_depth_max; depth++) {
            count = aviary_enter(&pages, steps, count);
            aviary_bisect(&pages, steps, count);
            size_t reached = 0;
            for (aviary_bisection *step = steps; step < steps + count; step++) {
                if (aviary_follow(&pages, step)) steps[reached++] = *step;
            }
            count = reached;
        }
    }
}

/// Descends to a leaf along the entries that `random` selects, and returns its used bytes. An invalid page counts as
/// full. `weight` receives the inverse of the leaf's probability. This may wait for the disk.
static inline size_t aviary_lmdb_sample_leaf(aviary_pages pages, size_t number, uint64_t random, double *weight) {
    *weight = 1;
    for (int depth = 0; number < pages.page_count && depth < aviary_depth_max; depth++) {
        const uint8_t *page = pages.map + number * pages.page_size, *header_end = page + pages.header_size;
        madvise(aviary_machine_page_of(page), pages.page_size, MADV_WILLNEED);  // Prevents read-ahead.
        size_t lower = aviary_u16(header_end - 4), upper = aviary_u16(header_end - 2);
        size_t count = aviary_entry_count(&pages, page);
        if (lower > upper || upper > pages.page_size || count == 0) break;
        if (!aviary_is_branch(&pages, page)) return pages.page_size - (upper - lower);
        const uint8_t *entry = aviary_entry(&pages, page, random % count);
        random /= count, *weight *= (double)count;
        number = aviary_child(entry);
    }
    return pages.page_size;
}

/// Reads pages from the disk in parallel, waits for them, and maps them. Requesting a page before touching it also keeps
/// the kernel from reading ahead, which would multiply the cost of a random read.
///
/// This uses the descriptor, because `madvise` and a major page fault both take the lock of the address space. While a
/// low-priority thread holds that lock, any allocation that needs it blocks the event loop's `mincore`.
static inline void aviary_lmdb_load(aviary_pages pages, int file, const size_t *numbers, size_t count) {
    for (const size_t *page = numbers; page < numbers + count; page++) {
        if (*page >= pages.page_count) continue;
        (void)posix_fadvise(file, (off_t)(*page * pages.page_size), (off_t)pages.page_size, POSIX_FADV_WILLNEED);
    }
    // The last page usually arrives last, so the thread sleeps only once.
    while (count-- > 0) {
        size_t page = numbers[count];
        uint8_t byte;
        if (page >= pages.page_count || pread(file, &byte, 1, (off_t)(page * pages.page_size)) != 1) continue;
        (void)((const volatile uint8_t *)pages.map)[page * pages.page_size];
        aviary_note_cached(&pages, page, 1ull << page % 64);
    }
}

#endif
