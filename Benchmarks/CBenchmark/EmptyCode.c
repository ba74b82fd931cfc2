#include "CBenchmark.h"

#if defined(__x86_64__)
#define JUMP "jmp"
#elif defined(__aarch64__)
#define JUMP "b"
#else
#define JUMP "j"
#endif

#define TEXT(number) #number
#define NUMBER(name) TEXT(name)

// A block has 40 runs of two or three cache lines, 23 lines apart, which is 100 lines on 14 pages. Each run jumps 17
// runs ahead, modulo 40, so every run executes exactly once.
#define RUN_BYTES 1472
#define BLOCK_RUNS 40

__asm__(".pushsection .text\n"
        ".balign 64\n"
        "benchmark_empty_code:\n"
        ".set .Lrun, 0\n"
        ".rept " NUMBER(BENCHMARK_EMPTY_BLOCK_COUNT) " * " NUMBER(BLOCK_RUNS) "\n"
        ".rept 1 + .Lrun % 2\n" JUMP " 1f\n.balign 64\n1:\n.endr\n"
        ".set .Lnext, (.Lrun + 17) % " NUMBER(BLOCK_RUNS) "\n"
        ".if .Lnext\n"
        JUMP " benchmark_empty_code + (.Lrun - .Lrun % " NUMBER(BLOCK_RUNS) " + .Lnext) * " NUMBER(RUN_BYTES) "\n"
        ".else\nret\n.endif\n"
        ".set .Lrun, .Lrun + 1\n"
        ".org benchmark_empty_code + .Lrun * " NUMBER(RUN_BYTES) "\n"
        ".endr\n"
        ".popsection\n");

__attribute__((visibility("hidden"))) void benchmark_empty_code(void);

void benchmark_pass_empty_code(int blockCount) {
    for (int block = 0; block < blockCount && block < BENCHMARK_EMPTY_BLOCK_COUNT; block++) {
        ((void (*)(void))((uintptr_t)benchmark_empty_code + block * BLOCK_RUNS * RUN_BYTES))();
    }
}
