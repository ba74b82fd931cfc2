// Moves through the rows of a B-tree.

#include "Page.h"

enum { pages_ahead_max = 63 };

/// Adds a page to the cursor's path.
static bool enter(aviary_cursor *cursor, size_t number, bool reads_ahead) {
    const aviary_file *file = cursor->tree.file;
    cursor->page = number;
    // A corrupt file without checksums can lead to the same pages again and again.
    if (cursor->depth == aviary_depth_max || ++cursor->entered_count > file->page_count) return false;
    // Appended pages are in key order, so the longer a scan lasts, the further it reads ahead.
    size_t ahead = reads_ahead ? cursor->entered_count - cursor->depth - 1 : 0;
    const uint8_t *page = verified_page(file, number, ahead < pages_ahead_max ? ahead : pages_ahead_max);
    size_t count = page ? entry_count(file, page) : 0;
    if (count == 0) return false;
    cursor->path[cursor->depth].page = page;
    cursor->path[cursor->depth].count = (uint32_t)count;
    cursor->depth++;
    return true;
}

#define TOP(cursor) ((cursor)->path[(cursor)->depth - 1])

static const uint8_t *current_entry(const aviary_cursor *cursor) {
    return entry_at(cursor->tree.file, TOP(cursor).page, TOP(cursor).index);
}

static bool is_at_leaf(const aviary_cursor *cursor) { return page_flags(cursor->tree.file, TOP(cursor).page) == page_leaf; }

aviary_outcome aviary_cursor_seek(aviary_cursor *cursor, const uint8_t *key, size_t key_size, bool is_backward) {
    const aviary_file *file = cursor->tree.file;
    if (!file) return aviary_outcome_absent;
    cursor->depth = 0;
    cursor->entered_count = 0;
    do {
        size_t number = cursor->depth == 0 ? cursor->tree.root : child_of(current_entry(cursor));
        if (!enter(cursor, number, false)) return aviary_outcome_corrupt;
        TOP(cursor).index = (uint32_t)floor_index(file, TOP(cursor).page, TOP(cursor).count, key, key_size);
    } while (!is_at_leaf(cursor));
    bool is_before = compare_entry(file, TOP(cursor).page, current_entry(cursor), key, key_size) < 0;
    if (is_before != is_backward) return aviary_cursor_step(cursor, is_backward);
    return decode_row(file, TOP(cursor).page, current_entry(cursor), &cursor->row);
}

aviary_outcome aviary_cursor_step(aviary_cursor *cursor, bool is_backward) {
    while (cursor->depth > 0 && TOP(cursor).index == (is_backward ? 0 : TOP(cursor).count - 1)) cursor->depth--;
    if (cursor->depth == 0) return aviary_outcome_absent;
    TOP(cursor).index += is_backward ? -1u : 1u;
    while (!is_at_leaf(cursor)) {
        if (!enter(cursor, child_of(current_entry(cursor)), !is_backward)) return aviary_outcome_corrupt;
        TOP(cursor).index = is_backward ? TOP(cursor).count - 1 : 0;
    }
    const aviary_file *file = cursor->tree.file;
    const uint8_t *entry = current_entry(cursor);
    // LMDB fills a page from its end, so the next appended row precedes this one.
    for (size_t line = 1; line <= 4; line++) __builtin_prefetch((const void *)((uintptr_t)entry - 64 * line));
    aviary_outcome outcome = decode_row(file, TOP(cursor).page, entry, &cursor->row);
    // The values of the next rows follow this one. A failure is reported to whoever uses the value.
    if (outcome == aviary_outcome_found && cursor->row.overflow && !is_backward) {
        verified_page(file, cursor->row.overflow, pages_ahead_max);
    }
    return outcome;
}
