#ifndef AVIARY_CINTRINSICS_H
#define AVIARY_CINTRINSICS_H

#include <stddef.h>
#include <stdint.h>

/// CRC-32C (Castagnoli) of `count` bytes, continued from `crc`. Uses the CPU's instruction if it is available.
uint32_t aviary_crc32c(uint32_t crc, const void *bytes, size_t count);

/// A table-driven CRC-32C, for CPUs without the instruction and for tests.
uint32_t aviary_crc32c_table(uint32_t crc, const void *bytes, size_t count);

/// A 64-bit multiply-and-fold hash of `count` bytes. It is written to disk, so it must be the same on every machine and
/// in every version.
uint64_t aviary_hash64(uint64_t seed, const void *bytes, size_t count);

/// Prefetches the cache line at `address` without waiting. Any address is safe, because a prefetch never faults.
static inline void aviary_prefetch(const void *address) { __builtin_prefetch(address); }

#endif
