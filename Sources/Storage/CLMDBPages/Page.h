#ifndef AVIARY_CLMDB_PAGE_H
#define AVIARY_CLMDB_PAGE_H

// Parses one page. Every offset is checked, because a mapped page can change at any time.

#include <string.h>

#include "CLMDBPages.h"

enum { entry_header_size = 8, page_branch = 1, page_leaf = 2, entry_overflows = 1 };

static inline size_t u16_at(const uint8_t *bytes) { return bytes[0] | (size_t)bytes[1] << 8; }

static inline bool is_loaded(const aviary_file *file, size_t page) {
    return __atomic_load_n(&file->loaded[page / 64], __ATOMIC_RELAXED) >> page % 64 & 1;
}

/// The salt and the page number reveal a block of another file or position, even if its checksum came with it.
static inline uint32_t seed_of(const aviary_file *file, size_t page) { return file->salt + (uint32_t)page; }

/// Verifies a page if that needs no disk read.
aviary_outcome aviary_verify_cached(const aviary_file *file, size_t page);

/// Returns a page in the map, or null if reading it reveals corruption. If the page must be read, `ahead` further ones are read with it.
static inline const uint8_t *loaded_page(const aviary_file *file, size_t page, size_t ahead) {
    if (page >= file->page_count) return NULL;
    if (!is_loaded(file, page)) {
        size_t count = 1;
        while (count <= ahead && page + count < file->page_count && !is_loaded(file, page + count)) count++;
        if (aviary_file_verify(file, page, count) == page) return NULL;
    }
    return file->map + page * file->page_size;
}

static inline size_t page_flags(const aviary_file *file, const uint8_t *page) {
    return u16_at(page + file->header_size - 6);
}

/// The number of a page's entries; 0 if its header is corrupt.
static inline size_t entry_count(const aviary_file *file, const uint8_t *page) {
    size_t flags = page_flags(file, page);
    size_t count = (u16_at(page + file->header_size - 4) - (file->is_lmdb_1 ? 0 : file->header_size)) / 2;
    return (flags == page_branch || flags == page_leaf) && count <= (file->page_size - file->header_size) / 2 ? count : 0;
}

/// Returns an entry whose header is within the page, even if the page is corrupt.
static inline const uint8_t *entry_at(const aviary_file *file, const uint8_t *page, size_t index) {
    size_t offset = u16_at(page + file->header_size + 2 * index) + (file->is_lmdb_1 ? file->header_size : 0);
    return page + (offset <= file->page_size - entry_header_size ? offset : 0);
}

/// The page that an entry of a branch page points to.
static inline size_t child_of(const uint8_t *entry) {
    return u16_at(entry) | u16_at(entry + 2) << 16 | u16_at(entry + 4) << 32;
}

/// Compares an entry's key with a wanted key.
static inline int compare_entry(const aviary_file *file, const uint8_t *page, const uint8_t *entry, const uint8_t *wanted,
                                size_t wanted_size) {
    const uint8_t *key = entry + entry_header_size;
    size_t size = u16_at(entry + 6);
    if (size > (size_t)(page + file->page_size - key) || wanted_size == 0) return 1;
    int order = memcmp(key, wanted, size < wanted_size ? size : wanted_size);
    return order ? order : (size > wanted_size) - (size < wanted_size);
}

/// The index of the last entry that is not above a key, or 0 if there is none.
static inline size_t floor_index(const aviary_file *file, const uint8_t *page, size_t count, const uint8_t *key,
                                 size_t key_size) {
    size_t low = 1, high = count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        int order = compare_entry(file, page, entry_at(file, page, middle), key, key_size);
        if (order == 0) return middle;
        if (order < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low - 1;
}

/// Decodes an entry of a leaf page.
static inline aviary_outcome decode_row(const aviary_file *file, const uint8_t *page, const uint8_t *entry, aviary_row *row) {
    size_t key_size = u16_at(entry + 6), value_size = u16_at(entry) | u16_at(entry + 2) << 16;
    size_t start = (size_t)(entry - page) + entry_header_size + key_size + (file->is_lmdb_1 & key_size);
    bool overflows = u16_at(entry + 4) & entry_overflows;
    if (key_size == 0 || start + (overflows ? 8 : value_size) > file->page_size) return aviary_outcome_corrupt;
    *row = (aviary_row){entry + entry_header_size, page + start, key_size, value_size, 0};
    if (!overflows) return aviary_outcome_found;
    memcpy(&row->overflow, page + start, 8);
    if (row->overflow == 0 || row->overflow >= file->page_count ||
        file->header_size + value_size > (file->page_count - row->overflow) * file->page_size) {
        return aviary_outcome_corrupt;
    }
    row->value = file->map + row->overflow * file->page_size + file->header_size;
    return aviary_outcome_found;
}

/// A verified copy of one entry and of the next entry's key, which is all that a search needs from a page.
typedef struct {
    bool is_leaf;
    size_t index, count;
    /// `next` is null after the last entry.
    const uint8_t *entry, *next;
} excerpt;

/// Returns false if the page is corrupt, or has no such entry. The result is valid until the next call with `copies`.
bool aviary_read_excerpt(const aviary_file *file, size_t page, size_t index, aviary_copies *copies, excerpt *result);
void aviary_prefetch_excerpt(const aviary_file *file, size_t page, size_t index);

/// Whether the excerpt's entry is the one that `floor_index` finds in the intact page.
static inline bool is_floor(const aviary_file *file, const excerpt *part, const uint8_t *key, size_t key_size) {
    return (part->index == 0 || compare_entry(file, part->entry, part->entry, key, key_size) <= 0) &&
           (!part->next || compare_entry(file, part->next, part->next, key, key_size) > 0);
}

/// Whether some bytes are the intact contents of a page, which must be loaded.
bool aviary_is_intact(const aviary_file *file, size_t page, const uint8_t *bytes);

/// Copies a page to a buffer. Returns the verified copy, or null.
const uint8_t *aviary_copy_page(const aviary_file *file, size_t page, aviary_buffer *buffer);

#endif
