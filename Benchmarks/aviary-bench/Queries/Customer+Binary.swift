/// The record format for raw LMDB: the ID, score, balance and length of the address, followed by the address and name.
extension Customer {
    private static let headerByteCount = 32

    init(binary bytes: UnsafeRawBufferPointer) {
        let nameStart = Self.headerByteCount + bytes.loadUnaligned(fromByteOffset: 24, as: Int.self)
        id = bytes.loadUnaligned(fromByteOffset: 0, as: Int.self)
        score = bytes.loadUnaligned(fromByteOffset: 8, as: Int.self)
        balance = bytes.loadUnaligned(fromByteOffset: 16, as: Int.self)
        email = String(decoding: bytes[Self.headerByteCount..<nameStart], as: UTF8.self)
        name = String(decoding: bytes[nameStart...], as: UTF8.self)
    }

    var binary: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(Self.headerByteCount + email.utf8.count + name.utf8.count)
        withUnsafeBytes(of: (id, score, balance, email.utf8.count)) { bytes += $0 }
        bytes += email.utf8
        bytes += name.utf8
        return bytes
    }
}
