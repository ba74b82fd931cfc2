// Moves through the rows of a B-tree.

#include "Page.h"

enum { pages_ahead_max = 63 };

#define TOP(cursor) ((cursor)->path[(cursor)->depth - 1])

/// Adds a page to the cursor's path, and returns it. That is a verified copy of a leaf, or a branch page in the map.
static const uint8_t *enter(aviary_cursor *cursor, size_t number, bool reads_ahead) {
    const aviary_file *file = cursor->tree.file;
    cursor->page = number;
    // A corrupt file without checksums can lead to the same pages again and again.
    if (cursor->depth == aviary_depth_max || ++cursor->entered_count > file->page_count) return NULL;
    // Appended pages are in key order, so the longer a scan lasts, the further it reads ahead.
    size_t ahead = reads_ahead ? cursor->entered_count - cursor->depth - 1 : 0;
    const uint8_t *page = loaded_page(file, number, ahead < pages_ahead_max ? ahead : pages_ahead_max);
    cursor->is_at_leaf = page && page_flags(file, page) == page_leaf;
    if (cursor->is_at_leaf) {
        aviary_copies *copies = cursor->copies;
        aviary_buffer unused = copies->previous_leaf;
        copies->previous_leaf = copies->leaf;
        copies->leaf = unused;
        page = aviary_copy_page(file, number, &copies->leaf);
        if (page && page_flags(file, page) != page_leaf) return NULL;
    }
    size_t count = page ? entry_count(file, page) : 0;
    if (count == 0) return NULL;
    cursor->depth++;
    TOP(cursor).page = number;
    TOP(cursor).count = (uint32_t)count;
    return page;
}

/// Reads the current entry of a branch page. That also verifies the number of its entries.
static bool read_branch(aviary_cursor *cursor, excerpt *part) {
    cursor->page = TOP(cursor).page;
    return aviary_read_excerpt(cursor->tree.file, TOP(cursor).page, TOP(cursor).index, cursor->copies, part) &&
           !part->is_leaf && part->count == TOP(cursor).count;
}

aviary_outcome aviary_cursor_seek(aviary_cursor *cursor, const uint8_t *key, size_t key_size, bool is_backward) {
    const aviary_file *file = cursor->tree.file;
    if (!file) return aviary_outcome_absent;
    cursor->depth = 0;
    cursor->entered_count = 0;
    for (size_t number = cursor->tree.root;;) {
        const uint8_t *page = enter(cursor, number, false);
        if (!page) return aviary_outcome_corrupt;
        TOP(cursor).index = (uint32_t)floor_index(file, page, TOP(cursor).count, key, key_size);
        if (cursor->is_at_leaf) break;
        excerpt part;
        if (!read_branch(cursor, &part) || !is_floor(file, &part, key, key_size)) return aviary_outcome_corrupt;
        number = child_of(part.entry);
    }
    const uint8_t *leaf = cursor->copies->leaf.bytes, *entry = entry_at(file, leaf, TOP(cursor).index);
    bool is_before = compare_entry(file, leaf, entry, key, key_size) < 0;
    return is_before != is_backward ? aviary_cursor_step(cursor, is_backward) : decode_row(file, leaf, entry, &cursor->row);
}

aviary_outcome aviary_cursor_step(aviary_cursor *cursor, bool is_backward) {
    const aviary_file *file = cursor->tree.file;
    while (cursor->depth > 0 && TOP(cursor).index == (is_backward ? 0 : TOP(cursor).count - 1)) {
        cursor->depth--;
        cursor->is_at_leaf = false;
    }
    if (cursor->depth == 0) return aviary_outcome_absent;
    TOP(cursor).index += is_backward ? -1u : 1u;
    while (!cursor->is_at_leaf) {
        excerpt part;
        if (!read_branch(cursor, &part) || !enter(cursor, child_of(part.entry), !is_backward)) return aviary_outcome_corrupt;
        TOP(cursor).index = is_backward ? TOP(cursor).count - 1 : 0;
    }
    const uint8_t *leaf = cursor->copies->leaf.bytes;
    aviary_outcome outcome = decode_row(file, leaf, entry_at(file, leaf, TOP(cursor).index), &cursor->row);
    // The values of the next rows follow this one. A failure is reported to whoever uses the value.
    if (outcome == aviary_outcome_found && cursor->row.overflow && !is_backward) {
        loaded_page(file, cursor->row.overflow, pages_ahead_max);
    }
    return outcome;
}
