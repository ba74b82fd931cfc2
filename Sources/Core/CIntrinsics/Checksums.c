#include "CIntrinsics.h"

#include <string.h>

// Castagnoli's polynomial, bits reversed.
#define POLYNOMIAL 0x82F63B78u

static uint32_t table[256];

__attribute__((constructor(101))) static void make_table(void) {
    for (uint32_t index = 0; index < 256; index++) {
        uint32_t crc = index;
        for (int bit = 0; bit < 8; bit++) crc = (crc >> 1) ^ ((crc & 1) ? POLYNOMIAL : 0);
        table[index] = crc;
    }
}

uint32_t aviary_crc32c_table(uint32_t crc, const void *bytes, size_t count) {
    const uint8_t *at = bytes;
    crc = ~crc;
    for (size_t index = 0; index < count; index++) crc = (crc >> 8) ^ table[(crc ^ at[index]) & 0xFF];
    return ~crc;
}

#if defined(__x86_64__)

// The instruction has a latency of three cycles, but a new one can start in every cycle. Long inputs are therefore
// processed in three interleaved lanes of this many bytes.
#define LANE 512

// Maps each of a CRC state's four bytes to its contribution to the state after a lane of zeros. The mapping and the
// checksum are both linear, so the lanes can be combined with XOR.
static uint32_t behind_lane[4][256];

__attribute__((constructor(102))) static void make_lane_table(void) {
    for (int bit = 0; bit < 32; bit++) {
        uint32_t state = 1u << bit, *row = behind_lane[bit / 8], mask = 1u << bit % 8;
        for (int index = 0; index < LANE; index++) state = (state >> 8) ^ table[state & 0xFF];
        for (uint32_t lower = 0; lower < mask; lower++) row[mask | lower] = row[lower] ^ state;
    }
}

static inline uint64_t past_lane(uint64_t state) {
    return behind_lane[0][state & 0xFF] ^ behind_lane[1][state >> 8 & 0xFF] ^ behind_lane[2][state >> 16 & 0xFF] ^
           behind_lane[3][state >> 24 & 0xFF];
}

__attribute__((target("sse4.2"))) static uint32_t crc32c_instruction(uint32_t crc, const void *bytes, size_t count) {
    const uint8_t *at = bytes;
    uint64_t state = (uint32_t)~crc;
    for (; count >= 3 * LANE; at += 3 * LANE, count -= 3 * LANE) {
        uint64_t second = 0, third = 0, word;
        for (int offset = 0; offset < LANE; offset += 8) {
            // The lanes defeat the hardware prefetcher, which halves the speed on uncached data. A prefetch never faults.
            __builtin_prefetch((const void *)((uintptr_t)at + 6 * LANE + 3 * offset));
            memcpy(&word, at + offset, 8);
            state = __builtin_ia32_crc32di(state, word);
            memcpy(&word, at + LANE + offset, 8);
            second = __builtin_ia32_crc32di(second, word);
            memcpy(&word, at + 2 * LANE + offset, 8);
            third = __builtin_ia32_crc32di(third, word);
        }
        state = past_lane(past_lane(state) ^ second) ^ third;
    }
    while (count >= 8) {
        uint64_t word;
        memcpy(&word, at, 8);
        state = __builtin_ia32_crc32di(state, word);
        at += 8;
        count -= 8;
    }
    while (count-- > 0) state = __builtin_ia32_crc32qi((uint32_t)state, *at++);
    return ~(uint32_t)state;
}

uint32_t aviary_crc32c(uint32_t crc, const void *bytes, size_t count) {
    if (__builtin_cpu_supports("sse4.2")) return crc32c_instruction(crc, bytes, count);
    return aviary_crc32c_table(crc, bytes, count);
}

#elif defined(__aarch64__)

#include <sys/auxv.h>

// The CRC instructions are optional in ARMv8.0, so the default target lacks them and the kernel says whether they exist.
static int has_instruction;

__attribute__((constructor(102))) static void detect_instruction(void) {
    has_instruction = (getauxval(AT_HWCAP) & HWCAP_CRC32) != 0;
}

__attribute__((target("crc"))) static uint32_t crc32c_instruction(uint32_t crc, const void *bytes, size_t count) {
    const uint8_t *at = bytes;
    crc = ~crc;
    while (count >= 8) {
        uint64_t word;
        memcpy(&word, at, 8);
        crc = __builtin_arm_crc32cd(crc, word);
        at += 8;
        count -= 8;
    }
    while (count-- > 0) crc = __builtin_arm_crc32cb(crc, *at++);
    return ~crc;
}

uint32_t aviary_crc32c(uint32_t crc, const void *bytes, size_t count) {
    return has_instruction ? crc32c_instruction(crc, bytes, count) : aviary_crc32c_table(crc, bytes, count);
}

#else

uint32_t aviary_crc32c(uint32_t crc, const void *bytes, size_t count) {
    return aviary_crc32c_table(crc, bytes, count);
}

#endif

// Odd constants with balanced ones and zeros. Hashes on disk depend on them, so they must never change.
#define SALT_A 0x9E3779B97F4A7C15ull
#define SALT_B 0xD1B54A32D192ED03ull
#define SALT_C 0x8CB92BA72F3D8DD7ull

static inline uint64_t fold(uint64_t left, uint64_t right) {
    __uint128_t product = (__uint128_t)left * right;
    return (uint64_t)product ^ (uint64_t)(product >> 64);
}

static inline uint64_t word_at(const uint8_t *at) {
    uint64_t word;
    memcpy(&word, at, 8);
#if __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__
    word = __builtin_bswap64(word);
#endif
    return word;
}

static inline uint32_t half_word_at(const uint8_t *at) {
    uint32_t word;
    memcpy(&word, at, 4);
#if __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__
    word = __builtin_bswap32(word);
#endif
    return word;
}

// Loads up to 8 bytes, padded with zeros. Overlapping loads avoid a variable-length memcpy, which costs a call and
// stalls the word load that follows it.
static inline uint64_t short_word_at(const uint8_t *at, size_t count) {
    if (count >= 8) return word_at(at);
    if (count >= 4) return half_word_at(at) | (uint64_t)half_word_at(at + count - 4) << 8 * (count - 4);
    if (count == 0) return 0;
    return at[0] | (uint64_t)at[count / 2] << 8 * (count / 2) | (uint64_t)at[count - 1] << 8 * (count - 1);
}

uint64_t aviary_hash64(uint64_t seed, const void *bytes, size_t count) {
    const uint8_t *at = bytes;
    size_t left = count;
    uint64_t state = fold(seed ^ SALT_A, SALT_B);
    while (left >= 16) {
        state = fold(word_at(at) ^ SALT_B ^ state, word_at(at + 8) ^ SALT_C);
        state ^= SALT_A;
        at += 16;
        left -= 16;
    }
    uint64_t first = short_word_at(at, left < 8 ? left : 8);
    uint64_t second = left <= 8 ? 0 : word_at(at + left - 8) >> 8 * (16 - left);
    state = fold(first ^ SALT_B ^ state, second ^ SALT_C);
    return fold(state ^ count, SALT_A ^ SALT_C);
}
