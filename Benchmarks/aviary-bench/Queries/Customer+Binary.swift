import FoundationEssentials

/// The record format for raw LMDB: the numbers, followed by each text after its length.
extension Customer {
    private typealias Numbers = (id: Int, score: Int, balance: Int, postalCode: Int, created: Double, isActive: Int)

    init(binary bytes: UnsafeRawBufferPointer) {
        let numbers = bytes.loadUnaligned(as: Numbers.self)
        var offset = MemoryLayout<Numbers>.size
        func text() -> String {
            let start = offset + 1
            offset = start + Int(bytes[offset])
            return String(decoding: bytes[start..<offset], as: UTF8.self)
        }
        self.init(
            id: numbers.id, email: text(), name: text(), score: numbers.score, balance: numbers.balance,
            isActive: numbers.isActive != 0, created: Date(timeIntervalSinceReferenceDate: numbers.created),
            notes: text(), address: Address(street: text(), city: text(), postalCode: numbers.postalCode))
    }

    var binary: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(512)
        let numbers: Numbers = (
            id, score, balance, address.postalCode, created.timeIntervalSinceReferenceDate, isActive ? 1 : 0
        )
        withUnsafeBytes(of: numbers) { bytes += $0 }
        for text in [email, name, notes, address.street, address.city] {
            bytes.append(UInt8(text.utf8.count))
            bytes += text.utf8
        }
        return bytes
    }
}
