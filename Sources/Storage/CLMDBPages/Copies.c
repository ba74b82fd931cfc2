// Copies pages and parts of pages out of the map, and verifies the copies.

#include <CIntrinsics.h>
#include <stdlib.h>

#include "Page.h"

/// Discards the buffer's contents.
static uint8_t *reserve(aviary_buffer *buffer, size_t size) {
    if (size <= buffer->capacity) return buffer->bytes;
    free(buffer->bytes);
    *buffer = (aviary_buffer){malloc(size), size};
    if (!buffer->bytes) abort();
    return buffer->bytes;
}

void aviary_copies_free(aviary_copies *copies) {
    free(copies->excerpt.bytes);
    free(copies->pages.bytes);
    free(copies->leaf.bytes);
    free(copies->previous_leaf.bytes);
}

static bool copy_to(uint8_t *copy, const aviary_file *file, size_t page, size_t ahead) {
    const uint8_t *mapped = loaded_page(file, page, ahead);
    return mapped && aviary_is_intact(file, page, memcpy(copy, mapped, file->page_size));
}

const uint8_t *aviary_copy_page(const aviary_file *file, size_t page, aviary_buffer *buffer) {
    uint8_t *copy = reserve(buffer, file->page_size);
    return copy_to(copy, file, page, 0) ? copy : NULL;
}

size_t aviary_copy_pages(const aviary_file *file, size_t first, size_t count, aviary_copies *copies) {
    uint8_t *copy = reserve(&copies->pages, count * file->page_size);
    size_t done = 0;
    while (done < count && copy_to(copy + done * file->page_size, file, first + done, count - done - 1)) done++;
    return first + done;
}

static size_t overflow_count(const aviary_file *file, aviary_row row) {
    return (file->header_size + row.value_size - 1) / file->page_size + 1;
}

size_t aviary_load_value(const aviary_file *file, aviary_row row) {
    size_t end = row.overflow + overflow_count(file, row);
    for (size_t page = row.overflow; page < end; page++) {
        if (!loaded_page(file, page, end - page - 1)) return page;
    }
    return 0;
}

size_t aviary_copy_value(const aviary_file *file, aviary_row *row, aviary_copies *copies) {
    size_t count = overflow_count(file, *row);
    size_t end = aviary_copy_pages(file, row->overflow, count, copies);
    row->value = copies->pages.bytes + file->header_size;
    return end == row->overflow + count ? 0 : end;
}

// MARK: Excerpts

enum { excerpt_header_size = 8, known_bits = 21 };

/// The checksums of excerpts that were taken from verified pages, for all files of the process. An excerpt that matches
/// needs no check of its whole page. The checksums are seeded like those of the pages, so a stale excerpt does not match.
static uint32_t known[1 << known_bits];

static uint32_t *known_checksum(const aviary_file *file, size_t page, size_t index) {
    uint64_t first = ((uint64_t)file->salt << 32 ^ page) * 0x9E3779B97F4A7C15ull >> (64 - known_bits);
    return &known[(first + index) % (1 << known_bits)];
}

void aviary_prefetch_excerpt(const aviary_file *file, size_t page, size_t index) {
    __builtin_prefetch(known_checksum(file, page, index));
}

/// Returns the end of the copy, or null if the entry exceeds its page.
static uint8_t *copy_entry(uint8_t *copy, const aviary_file *file, const uint8_t *page, size_t index, bool with_value) {
    const uint8_t *entry = entry_at(file, page, index);
    memcpy(copy, entry, entry_header_size);
    size_t size = entry_header_size + u16_at(copy + 6);
    if (with_value) {
        size += file->is_lmdb_1 & u16_at(copy + 6);
        size += u16_at(copy + 4) & entry_overflows ? 8 : u16_at(copy) | u16_at(copy + 2) << 16;
    }
    if (size > (size_t)(page + file->page_size - entry)) return NULL;
    memcpy(copy + entry_header_size, entry + entry_header_size, size - entry_header_size);
    return copy + size;
}

/// Copies an excerpt. Returns its size, or 0 if the page is malformed.
static size_t extract(uint8_t *copy, const aviary_file *file, const uint8_t *page, size_t index, excerpt *result) {
    *result = (excerpt){page_flags(file, page) == page_leaf, index, entry_count(file, page), copy + excerpt_header_size, NULL};
    if (index >= result->count) return 0;
    uint64_t header = (uint64_t)result->is_leaf << 32 | result->count << 16 | index;
    memcpy(copy, &header, excerpt_header_size);
    uint8_t *end = copy_entry(copy + excerpt_header_size, file, page, index, result->is_leaf);
    if (end && index + 1 < result->count) {
        result->next = end;
        end = copy_entry(end, file, page, index + 1, false);
    }
    return end ? (size_t)(end - copy) : 0;
}

/// Remembers the checksum of an excerpt from a verified copy of its page. Returns false if the page is malformed.
static bool remember(uint8_t *copy, const aviary_file *file, size_t page, const uint8_t *bytes, size_t index, excerpt *result) {
    size_t size = extract(copy, file, bytes, index, result);
    if (size == 0) return false;
    __atomic_store_n(known_checksum(file, page, index), aviary_crc32c(seed_of(file, page), copy, size), __ATOMIC_RELAXED);
    return true;
}

/// Notes a check of a whole leaf, in the slot after its excerpts. Returns whether it was checked recently too.
static bool is_checked_again(const aviary_file *file, size_t page, size_t count) {
    uint32_t seed = seed_of(file, page);
    return __atomic_exchange_n(known_checksum(file, page, count), seed, __ATOMIC_RELAXED) == seed;
}

bool aviary_read_excerpt(const aviary_file *file, size_t page, size_t index, aviary_copies *copies, excerpt *result) {
    const uint8_t *bytes = loaded_page(file, page, 0);
    if (!bytes) return false;
    uint8_t *copy = reserve(&copies->excerpt, excerpt_header_size + 2 * file->page_size);
    size_t size = extract(copy, file, bytes, index, result);
    if (size == 0 || !file->has_checksums) return size > 0;
    uint32_t checksum = __atomic_load_n(known_checksum(file, page, index), __ATOMIC_RELAXED);
    if (checksum == aviary_crc32c(seed_of(file, page), copy, size)) return true;
    bytes = aviary_copy_page(file, page, &copies->pages);
    if (!bytes) return false;
    // A write reads each version of a row only once, so remember the checksums of the leaf's other rows too.
    size_t count = entry_count(file, bytes);
    if (page_flags(file, bytes) == page_leaf && is_checked_again(file, page, count)) {
        for (size_t other = 0; other < count; other++) remember(copy, file, page, bytes, other, result);
    }
    return remember(copy, file, page, bytes, index, result);
}
