// Compares CRC-32C with its table version at every alignment and many lengths, then prints the standard check value.
#include <stdio.h>

#include "CIntrinsics.h"

#ifdef HIDE_CRC
// Every CPU that QEMU emulates has the instructions.
unsigned long __wrap_getauxval(unsigned long type) { return 0; }
#endif

int main(void) {
    uint8_t bytes[256];
    for (int index = 0; index < 256; index++) bytes[index] = (uint8_t)(index * 37 + 11);
    for (int start = 0; start < 8; start++) {
        for (size_t count = 0; count < 200; count++) {
            if (aviary_crc32c(7, bytes + start, count) != aviary_crc32c_table(7, bytes + start, count)) return 1;
        }
    }
    printf("%08x\n", aviary_crc32c(0, "123456789", 9));
    return 0;
}
