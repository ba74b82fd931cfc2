internal import CZlib

/// The checksum of ZooKeeper's files.
struct Adler32 {
    private(set) var value: UInt32 = 1

    mutating func add(_ bytes: [UInt8]) {
        // zlib restarts the sum at a null pointer, which an empty array may pass.
        if !bytes.isEmpty { value = UInt32(unsafe adler32_z(uLong(value), bytes, bytes.count)) }
    }
}

/// The checksum of a znode in ZooKeeper's digest.
struct CRC32 {
    private(set) var value: UInt32 = 0

    mutating func add(_ bytes: [UInt8]) {
        if !bytes.isEmpty { value = UInt32(unsafe crc32_z(uLong(value), bytes, bytes.count)) }
    }

    mutating func add(bigEndian number: some FixedWidthInteger) {
        value = unsafe withUnsafeBytes(of: number.bigEndian) {
            UInt32(unsafe crc32_z(uLong(value), $0.baseAddress, $0.count))
        }
    }
}
