// Searches for single keys.

#include "Page.h"

/// Ends a search at the last entry of a leaf that is not above its key.
static inline void finish(aviary_search *search, const uint8_t *page, const uint8_t *entry) {
    bool is_equal = compare_entry(search->file, page, entry, search->key, search->key_size) == 0;
    search->outcome = is_equal ? decode_row(search->file, page, entry, &search->row) : aviary_outcome_absent;
}

void aviary_confirm(aviary_search *search, aviary_copies *copies) {
    excerpt part;
    search->outcome = aviary_outcome_corrupt;
    if (!aviary_read_excerpt(search->file, search->page, search->index, copies, &part) || !part.is_leaf) return;
    finish(search, part.entry, part.entry);
    if (search->outcome == aviary_outcome_absent && !is_floor(search->file, &part, search->key, search->key_size)) {
        search->outcome = aviary_outcome_corrupt;
    }
}

/// Whether the intact branch page leads a search through an entry to a child.
static bool leads_to(size_t child, size_t page, size_t index, const aviary_search *search, aviary_copies *copies) {
    excerpt part;
    return aviary_read_excerpt(search->file, page, index, copies, &part) && !part.is_leaf &&
           child_of(part.entry) == child && is_floor(search->file, &part, search->key, search->key_size);
}

/// Overlaps the CPU cache misses that a binary search of a leaf would take one after another.
static inline void prefetch_entries(const aviary_file *file, const uint8_t *page, size_t count) {
    for (size_t index = 0, step = 1 + count / 32; index < count; index += step) {
        __builtin_prefetch(entry_at(file, page, index) + entry_header_size);
    }
}

void aviary_find(aviary_search *search, aviary_copies *copies) {
    const aviary_file *file = search->file;
    search->outcome = file ? aviary_outcome_corrupt : aviary_outcome_absent;
    if (!file) return;
    size_t pages[aviary_depth_max + 1], indexes[aviary_depth_max], depth = 0;
    for (pages[0] = search->page; depth < aviary_depth_max; pages[++depth] = search->page) {
        // In case this is the leaf. Two cache lines have the checksums of a typical leaf's excerpts.
        aviary_prefetch_excerpt(file, search->page, 0);
        aviary_prefetch_excerpt(file, search->page, 16);
        const uint8_t *page = loaded_page(file, search->page, 0);
        size_t count = page ? entry_count(file, page) : 0;
        if (count == 0) break;
        if (page_flags(file, page) == page_leaf) prefetch_entries(file, page, count);
        search->index = indexes[depth] = floor_index(file, page, count, search->key, search->key_size);
        if (page_flags(file, page) == page_leaf) {
            aviary_confirm(search, copies);
            break;
        }
        search->page = child_of(entry_at(file, page, search->index));
    }
    // A file has one row for a key, so the way to that row does not matter.
    if (search->outcome == aviary_outcome_found) return;
    for (size_t level = 0; level < depth; level++) {
        if (leads_to(pages[level + 1], pages[level], indexes[level], search, copies)) continue;
        search->page = pages[level];
        search->outcome = aviary_outcome_corrupt;
        return;
    }
}

/// A binary search within one page, for the last entry that is not above the key.
typedef struct {
    aviary_search *search;
    const aviary_file *file;
    /// The key's first 24 bytes as big-endian words, padded with zeros.
    uint64_t words[3];
    /// `entry` is the one to compare next, and finally the result.
    const uint8_t *page, *entry;
    size_t first, count;
} bisection;

enum { search_width = 16 };

/// Hides a value's origin from the compiler, which would otherwise turn arithmetic on it into branches.
static inline uint64_t opaque(uint64_t value) {
    __asm__("" : "+r"(value));
    return value;
}

/// Loads the first 24 bytes of a key as `bisection.words`. All 24 must be readable.
static inline void load_words(const uint8_t *key, size_t size, uint64_t words[3]) {
    static const uint64_t masks[6] = {~0ull, ~0ull, ~0ull};
    const uint8_t *mask = (const uint8_t *)masks + (size < 24 ? 24 - size : 0);
    for (int index = 0; index < 3; index++) {
        uint64_t word, kept;
        memcpy(&word, key + 8 * index, 8);
        memcpy(&kept, mask + 8 * index, 8);
        words[index] = __builtin_bswap64(word & kept);
    }
}

/// Whether `compare_entry` is at most 0. The first words usually decide that without an unpredictable branch.
static inline size_t is_not_above(const bisection *step) {
    const uint8_t *key = step->entry + entry_header_size;
    if (__builtin_expect(key + 24 <= step->page + step->file->page_size, 1)) {
        uint64_t words[3];
        load_words(key, u16_at(step->entry + 6), words);
        __uint128_t found = (__uint128_t)words[1] << 64 | words[2];
        __uint128_t wanted = (__uint128_t)step->words[1] << 64 | step->words[2];
        uint64_t difference = (words[0] ^ step->words[0]) | (words[1] ^ step->words[1]) | (words[2] ^ step->words[2]);
        size_t is_below = (words[0] < step->words[0]) | ((words[0] == step->words[0]) & (found < wanted));
        if (__builtin_expect(opaque(difference) != 0, 1)) return opaque(is_below);
    }
    return compare_entry(step->file, step->page, step->entry, step->search->key, step->search->key_size) <= 0;
}

/// Selects the entry to compare next, and prefetches it.
static inline void aim(bisection *step) {
    step->entry = entry_at(step->file, step->page, step->first + step->count / 2);
    __builtin_prefetch(step->entry);
    __builtin_prefetch(step->entry + 31);
}

/// Bisects several pages in lockstep, so that their CPU cache misses overlap.
static inline void bisect(bisection *steps, size_t count) {
    size_t longest = 0;
    for (bisection *step = steps; step < steps + count; step++) {
        step->first = 0;
        step->count = entry_count(step->file, step->page);
        if (step->count > longest) longest = step->count;
        for (size_t line = 64; line < step->file->header_size + 2 * step->count; line += 64) {
            __builtin_prefetch(step->page + line);
        }
    }
    for (bisection *step = steps; step < steps + count; step++) aim(step);
    for (; longest > 1; longest -= longest / 2) {
        for (bisection *step = steps; step < steps + count; step++) {
            size_t half = step->count / 2;
            step->first += half & opaque(-is_not_above(step));
            step->count -= half;
            aim(step);
        }
    }
}

/// Whether the search may use its page. If not, the search ends.
static inline bool is_ready(aviary_search *search) {
    if (search->page >= search->file->page_count) return false;
    if (is_loaded(search->file, search->page)) return true;
    aviary_outcome outcome = aviary_verify_cached(search->file, search->page);
    if (outcome != aviary_outcome_found) search->outcome = outcome;
    return outcome == aviary_outcome_found;
}

/// Follows the entry that a bisection found. Returns whether the search continues in a child page.
static inline bool follow(bisection *step) {
    aviary_search *search = step->search;
    if (step->count == 0) return false;
    if (page_flags(step->file, step->page) == page_branch) {
        search->page = child_of(step->entry);
        return true;
    }
    finish(search, step->page, step->entry);
    if (search->outcome != aviary_outcome_found) return false;
    if (search->row.overflow) {
        search->page = search->row.overflow;
        is_ready(search);
        return false;
    }
    search->index = step->first;
    uintptr_t start = (uintptr_t)search->row.value;
    for (uintptr_t line = start & ~63ul; line < start + search->row.value_size; line += 64) __builtin_prefetch((void *)line);
    return false;
}

/// Moves bisections to their searches' pages, and drops those whose page is corrupt or not cached. Returns how many remain.
static inline size_t enter(bisection *steps, size_t count) {
    // A prefetch waits for the address translation. In a loop this short, those waits overlap.
    for (bisection *step = steps; step < steps + count; step++) {
        size_t number = step->search->page < step->file->page_count ? step->search->page : 0;
        step->page = step->file->map + number * step->file->page_size;
        __builtin_prefetch(step->page);
        __builtin_prefetch(&step->file->loaded[number / 64]);
    }
    size_t entered = 0;
    for (bisection *step = steps; step < steps + count; step++) {
        if (is_ready(step->search)) steps[entered++] = *step;
    }
    return entered;
}

static inline bisection begin(aviary_search *search) {
    bisection step = {search, search->file};
    uint8_t start[24] = {0};
    if (search->key_size > 0) memcpy(start, search->key, search->key_size < 24 ? search->key_size : 24);
    load_words(start, 24, step.words);
    return step;
}

void aviary_probe(aviary_search *searches, size_t search_count) {
    for (aviary_search *next = searches; next < searches + search_count;) {
        bisection steps[search_width];
        aviary_search *first = next;
        size_t count = 0;
        for (; count < search_width && next < searches + search_count; next++) {
            next->outcome = next->file ? aviary_outcome_corrupt : aviary_outcome_absent;
            if (next->file) steps[count++] = begin(next);
        }
        for (int depth = 0; count > 0 && depth < aviary_depth_max; depth++) {
            count = enter(steps, count);
            bisect(steps, count);
            size_t reached = 0;
            for (bisection *step = steps; step < steps + count; step++) {
                if (follow(step)) steps[reached++] = *step;
            }
            count = reached;
        }
        // In a loop of its own, for the same reason as in `enter`.
        for (aviary_search *search = first; search < next; search++) {
            if (search->outcome == aviary_outcome_found) aviary_prefetch_excerpt(search->file, search->page, search->index);
        }
    }
}
