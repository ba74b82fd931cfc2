#ifndef AVIARY_CLMDB_PAGES_H
#define AVIARY_CLMDB_PAGES_H

// Reads finished LMDB files. The kernel can reread a mapped page at any time, so every result comes from a verified copy.
// The article *LMDB* has the design and the layout.

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/// A mapped file. Threads share it, and change only `loaded`.
typedef struct {
    const uint8_t *map;
    size_t page_count, page_size, header_size;
    /// LMDB 1.0 counts positions from the end of the page header, and pads keys to an even length.
    bool is_lmdb_1;
    /// Whether a CRC-32C of each page follows the pages. Without them, a page is only checked to be readable.
    bool has_checksums;
    uint32_t salt;
    /// One bit for each page that was recently read and intact, and so is probably in the page cache. No result depends on
    /// it. The pages that hold the checksums have bits too.
    uint64_t *loaded;
    /// `path` is for messages, and `system_path` for opening the file.
    char *path, *system_path;
} aviary_file;

/// Maps a file whose geometry the caller has filled in. Keeps no descriptor. Returns 0 or errno, which is ENODATA if the
/// file is too short.
int aviary_file_open(aviary_file *file, const char *path, const char *system_path);
void aviary_file_close(aviary_file *file);

/// The length of `loaded`, which the caller allocates.
size_t aviary_file_word_count(const aviary_file *file);

/// Computes the checksums of pages that were just written, and marks them as loaded. `checksums` is indexed by page.
/// Returns false if a page is unreadable.
bool aviary_file_seal(const aviary_file *file, size_t first, size_t count, uint32_t *checksums);

/// Reads and verifies consecutive pages. Returns the first one that is unreadable or corrupt, or `first + count`.
size_t aviary_file_verify(const aviary_file *file, size_t first, size_t count);
void aviary_file_forget_loaded(const aviary_file *file);

/// Starts to read consecutive pages and their checksums into the page cache, and optionally waits for the last one.
void aviary_file_request(const aviary_file *file, size_t first, size_t count, bool waits);

/// Removes the pages from this process's page tables. The page cache keeps them.
void aviary_file_release(const aviary_file *file);

/// Returns 0 if this process may ask which pages are cached, and otherwise errno.
int aviary_page_cache_error(void);
size_t aviary_machine_page_size(void);

typedef struct {
    uint8_t *bytes;
    size_t capacity;
} aviary_buffer;

/// The private memory of one reader. It starts as zeros, and grows on demand.
typedef struct {
    aviary_buffer excerpt, pages, leaf, previous_leaf;
} aviary_copies;

void aviary_copies_free(aviary_copies *copies);

/// Copies consecutive pages to `copies->pages`, and verifies the copy. Returns like `aviary_file_verify`.
size_t aviary_copy_pages(const aviary_file *file, size_t first, size_t count, aviary_copies *copies);

/// One database of a file. It is empty if `file` is null.
typedef struct {
    const aviary_file *file;
    size_t root;
} aviary_tree;

typedef struct {
    const uint8_t *key, *value;
    size_t key_size, value_size;
    /// The first page of a value that is outside its leaf, or 0. `value` then points into the map.
    size_t overflow;
} aviary_row;

/// Loads the overflow pages of a row's value. Returns the first unreadable or corrupt one, or 0.
size_t aviary_load_value(const aviary_file *file, aviary_row row);

/// Points a value in overflow pages to a verified copy. Returns like `aviary_load_value`.
size_t aviary_copy_value(const aviary_file *file, aviary_row *row, aviary_copies *copies);

typedef enum __attribute__((enum_extensibility(closed))) {
    aviary_outcome_absent,
    aviary_outcome_found,
    /// The page is not in the page cache.
    aviary_outcome_cold,
    aviary_outcome_corrupt,
} aviary_outcome;

typedef struct {
    const aviary_file *file;
    const uint8_t *key;
    size_t key_size;
    /// The root before the search, and afterwards the page at which the search ended.
    size_t page;
    /// The entry of that page at which the search ended.
    size_t index;
    aviary_outcome outcome;
    aviary_row row;
} aviary_search;

/// Runs one search, which may wait for the disk. The row is in `copies`.
void aviary_find(aviary_search *search, aviary_copies *copies);

/// Verifies a search that has ended at an entry of a leaf. That proves a found row, but not an absent one.
void aviary_confirm(aviary_search *search, aviary_copies *copies);

/// Runs searches in lockstep, and never waits for the disk. Their outcomes are unverified.
void aviary_probe(aviary_search *searches, size_t count);

enum { aviary_depth_max = 16 };

typedef struct {
    aviary_tree tree;
    aviary_copies *copies;
    /// A row stays valid during the next move.
    aviary_row row;
    /// The last page that the cursor has entered, or has failed to.
    size_t page;
    size_t depth, entered_count;
    /// Whether the path ends at a leaf, which is in `copies->leaf`.
    bool is_at_leaf;
    struct {
        size_t page;
        uint32_t index, count;
    } path[aviary_depth_max];
} aviary_cursor;

/// Moves to the first row from `key` on, or with `is_backward` to the last row before it.
aviary_outcome aviary_cursor_seek(aviary_cursor *cursor, const uint8_t *key, size_t key_size, bool is_backward);

/// Moves a cursor that is on a row to the adjacent row.
aviary_outcome aviary_cursor_step(aviary_cursor *cursor, bool is_backward);

#endif
