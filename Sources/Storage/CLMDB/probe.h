#ifndef AVIARY_CLMDB_PROBE_H
#define AVIARY_CLMDB_PROBE_H

// Walks LMDB's B-trees without waiting for the disk. See `PageProbe`.

#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>

/// The pages that one read transaction can reach.
typedef struct {
    const uint8_t *map;
    size_t page_count, page_size, header_size;
    /// LMDB 1.0 counts positions from the end of the page header, and pads keys to an even length.
    bool is_lmdb_1;
    /// One bit for each page that is known to be in the page cache; null to check every page.
    uint64_t *cached;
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
    const uint8_t *page, *entry;
    size_t first, count;
} aviary_bisection;

enum { aviary_search_width = 16, aviary_depth_max = 32, aviary_entry_header = 8, aviary_page_branch = 1 };

static inline size_t aviary_u16(const uint8_t *bytes) { return bytes[0] | (size_t)bytes[1] << 8; }

static inline bool aviary_is_cached(const aviary_pages *pages, size_t page) {
    uint64_t bit = 1ull << page % 64;
    if (pages->cached && pages->cached[page / 64] & bit) return true;
    unsigned char state = 0;
    if (mincore((void *)(pages->map + page * pages->page_size), 1, &state) == 0 && !(state & 1)) return false;
    if (pages->cached) pages->cached[page / 64] |= bit;
    return true;
}

/// Returns an entry of a page. Its header is within the page, even if the page is corrupt.
static inline const uint8_t *aviary_entry(const aviary_pages *pages, const uint8_t *page, size_t index) {
    size_t offset = aviary_u16(page + pages->header_size + 2 * index) + (pages->is_lmdb_1 ? pages->header_size : 0);
    return page + (offset <= pages->page_size - aviary_entry_header ? offset : 0);
}

/// Compares the key of `step->entry` with the wanted key.
static inline int aviary_compare_entry(const aviary_pages *pages, const aviary_bisection *step) {
    const uint8_t *key = step->entry + aviary_entry_header;
    size_t size = aviary_u16(step->entry + 6), wanted = step->search->key_size;
    if (size > (size_t)(step->page + pages->page_size - key)) return 1;
    size_t common = size < wanted ? size : wanted;
    int order = 0;
    if (common >= 8 && common <= 24) {
        // Three words cover such a key. Comparing all of them avoids branches that the CPU cannot predict.
        const size_t offsets[3] = {0, common / 2 - 4, common - 8};
        for (int word = 0; word < 3; word++) {
            uint64_t left, right;
            memcpy(&left, key + offsets[word], 8), memcpy(&right, step->search->key + offsets[word], 8);
            left = __builtin_bswap64(left), right = __builtin_bswap64(right);
            order = 2 * order + (left > right) - (left < right);
        }
    } else {
        order = memcmp(key, step->search->key, common);
        order = (order > 0) - (order < 0);
    }
    return 2 * order + (size > wanted) - (size < wanted);
}

/// Bisects several pages in lockstep, so that their CPU cache misses overlap.
static inline void aviary_bisect(const aviary_pages *pages, aviary_bisection *steps, size_t count) {
    size_t longest = 0, most = (pages->page_size - pages->header_size) / 2;
    for (aviary_bisection *step = steps; step < steps + count; step++) {
        size_t lower = aviary_u16(step->page + pages->header_size - 4);
        step->first = 0;
        step->count = (lower - (pages->is_lmdb_1 ? 0 : pages->header_size)) / 2;
        if (step->count > most) step->count = 0;
        if (step->count > longest) longest = step->count;
        for (size_t line = 64; line < pages->header_size + 2 * step->count; line += 64) {
            __builtin_prefetch(step->page + line);
        }
    }
    for (; longest > 1; longest -= longest / 2) {
        for (aviary_bisection *step = steps; step < steps + count; step++) {
            step->entry = aviary_entry(pages, step->page, step->first + step->count / 2);
            __builtin_prefetch(step->entry);
            __builtin_prefetch(step->entry + 31);
        }
        for (aviary_bisection *step = steps; step < steps + count; step++) {
            size_t half = step->count / 2;
            step->first += half & -(size_t)(aviary_compare_entry(pages, step) <= 0);
            step->count -= half;
        }
    }
}

/// Follows the entry that a bisection found. Returns whether the search continues in a child page.
static inline bool aviary_follow(const aviary_pages *pages, aviary_bisection *step) {
    if (step->count == 0) return false;
    const uint8_t *entry = step->entry = aviary_entry(pages, step->page, step->first);
    size_t number = aviary_u16(entry) | aviary_u16(entry + 2) << 16, flags = aviary_u16(entry + 4);
    if (aviary_u16(step->page + pages->header_size - 6) & aviary_page_branch) {
        step->search->page = number | flags << 32;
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

/// Runs each search until it reaches a leaf, an invalid page, or a page that is not in the page cache.
static inline void aviary_lmdb_probe(aviary_pages pages, aviary_search *searches, size_t search_count) {
    for (size_t next = 0; next < search_count;) {
        aviary_bisection steps[aviary_search_width];
        size_t count = 0;
        while (count < aviary_search_width && next < search_count) steps[count++].search = &searches[next++];
        for (int depth = 0; count > 0 && depth < aviary_depth_max; depth++) {
            size_t reached = 0;
            for (size_t index = 0; index < count; index++) {
                aviary_search *search = steps[index].search;
                if (search->page >= pages.page_count) continue;
                search->is_cold = !aviary_is_cached(&pages, search->page);
                if (search->is_cold) continue;
                steps[reached].search = search;
                steps[reached].page = pages.map + search->page * pages.page_size;
                __builtin_prefetch(steps[reached++].page);
            }
            aviary_bisect(&pages, steps, reached);
            count = 0;
            for (size_t index = 0; index < reached; index++) {
                if (aviary_follow(&pages, &steps[index])) steps[count++].search = steps[index].search;
            }
        }
    }
}

/// Reads mapped pages from the disk in parallel, and waits for them. Requesting a page before touching it also keeps the
/// kernel from reading ahead, which would multiply the cost of a random read.
static inline void aviary_lmdb_load(void *map, size_t page_size, const size_t *pages, size_t count) {
    for (size_t index = 0; index < count; index++) {
        madvise((uint8_t *)map + pages[index] * page_size, page_size, MADV_WILLNEED);
    }
    for (size_t index = 0; index < count; index++) (void)((volatile uint8_t *)map)[pages[index] * page_size];
}

#endif
