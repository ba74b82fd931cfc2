internal import Synchronization

/// The memory of several run filters of one size. Block `i` of all of them is adjacent, so testing a key in all of them
/// touches one memory page instead of one page per filter.
// Safe to share: each column has one owner, and the Mutex guards the set of free columns.
@safe final class FilterBank: @unchecked Sendable {
    let blockCount: Int
    private let columnCount: Int
    private let words: UnsafeMutablePointer<UInt64>
    /// One bit for each column that no filter owns.
    private let freeColumns: Mutex<UInt64>

    static let wordsPerBlock = 4

    init(blockCount: Int, columnCount: Int) {
        self.blockCount = blockCount
        self.columnCount = columnCount
        let wordCount = blockCount * columnCount * Self.wordsPerBlock
        unsafe words = UnsafeMutableRawPointer.allocate(byteCount: wordCount * 8, alignment: 64)
            .bindMemory(to: UInt64.self, capacity: wordCount)
        freeColumns = Mutex(1 << UInt64(columnCount) - 1)
    }

    deinit { unsafe words.deallocate() }

    /// Returns a free column, whose contents are unspecified; nil if there is none.
    func takeColumn() -> Int? {
        freeColumns.withLock { free in
            guard free != 0 else { return nil }
            defer { free &= free - 1 }
            return free.trailingZeroBitCount
        }
    }

    func release(column: Int) { freeColumns.withLock { $0 |= 1 << UInt64(column) } }

    func blocks(of column: Int) -> RunFilter.Blocks {
        unsafe RunFilter.Blocks(
            words: words + column * Self.wordsPerBlock, count: blockCount, stride: columnCount * Self.wordsPerBlock)
    }
}

/// The banks of one store file. A bank is freed with its last filter.
final class FilterBanks: Sendable {
    private struct Reference: Sendable {
        weak var bank: FilterBank?
    }

    private let banks = Mutex<[Reference]>([])

    private static let columnCount = 16

    /// Takes a column of the oldest bank that has one, so that the filters gather in few banks.
    func takeColumn(blockCount: Int) -> (bank: FilterBank, column: Int) {
        banks.withLock { banks in
            banks.removeAll { $0.bank == nil }
            for bank in banks.compactMap(\.bank) where bank.blockCount == blockCount {
                if let column = bank.takeColumn() { return (bank, column) }
            }
            // A large filter of another size is unlikely to share its bank.
            let isShared = blockCount.nonzeroBitCount == 1 || blockCount < 64
            let bank = FilterBank(blockCount: blockCount, columnCount: isShared ? Self.columnCount : 1)
            banks.append(Reference(bank: bank))
            return (bank, bank.takeColumn() ?? 0)
        }
    }
}
