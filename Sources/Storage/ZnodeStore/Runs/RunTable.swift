internal import CoreTypes
internal import LMDB
internal import ZnodeTree

/// The system row that lists the runs and records how far they are merged. The article *Runs* describes it.
struct RunTable: Equatable {
    struct Run: Equatable {
        /// The transaction that wrote the run.
        var id: UInt64
        /// The index of the database that holds the run.
        var slot: Int
        var rowCount: Int
        /// The number of its rows that the merge has passed.
        var mergedCount = 0
        var byteCount: Int
        var filterBlockCount: Int

        var isMerged: Bool { mergedCount >= rowCount }
    }

    /// Newest first.
    var runs: [Run] = []
    /// The key at which the merge continues.
    var position: [UInt8] = []

    static let key: [UInt8] = [UInt8(ascii: "M")]
    /// The number of run databases, and so the maximum number of runs.
    static let slotCount = 40

    var freeSlot: Int? { (0..<Self.slotCount).first { slot in !runs.contains { $0.slot == slot } } }

    /// Removes a run from the table, and deletes its rows and its filter.
    mutating func drop(at index: Int, _ transaction: inout WriteTransaction, _ file: StoreFile) throws(LMDBError) {
        let run = runs.remove(at: index)
        try transaction.removeAll(file.runDatabases[run.slot])
        try RunFilter.remove(of: run, &transaction, file.databases.system)
    }

    /// Writes the table, and the format version that a store with these runs needs.
    func write(_ transaction: inout WriteTransaction, _ databases: StoreDatabases) throws(LMDBError) {
        let (key, value) = (Self.key, ByteBuilder())
        if runs.isEmpty {
            unsafe try transaction.remove(databases.system, key.span.bytes)
        } else {
            let payload = encoded()
            unsafe SystemRow.encode(key: key.span.bytes, payload: payload.bytes, into: value)
            unsafe try transaction.put(databases.system, key.span.bytes, value.bytes)
        }
        try StoreMarker(hasRuns: !runs.isEmpty).write(&transaction, databases)
    }

    private func encoded() -> ByteBuilder {
        let payload = ByteBuilder()
        payload.append(littleEndian: UInt8(runs.count))
        for run in runs {
            payload.append(littleEndian: run.id)
            payload.append(littleEndian: UInt8(run.slot))
            for number in [run.rowCount, run.mergedCount, run.byteCount, run.filterBlockCount] {
                payload.append(littleEndian: UInt32(clamping: number))
            }
        }
        let position = position
        unsafe payload.append(position.span.bytes)
        return payload
    }
}

extension RunTable {
    /// Decodes the row's value, or returns nil if it is corrupt.
    init?(value: RawSpan) {
        let (key, runByteCount) = (Self.key, 25)
        guard let payload = unsafe SystemRow.payload(key: key.span.bytes, value: value), payload.byteCount > 0
        else { return nil }
        let end = 1 + Int(payload.byte(at: 0)) * runByteCount
        guard end <= payload.byteCount else { return nil }
        for start in stride(from: 1, to: end, by: runByteCount) {
            let run = Run(
                id: payload.integer(at: start, UInt64.self), slot: Int(payload.byte(at: start + 8)),
                rowCount: Int(payload.integer(at: start + 9, UInt32.self)),
                mergedCount: Int(payload.integer(at: start + 13, UInt32.self)),
                byteCount: Int(payload.integer(at: start + 17, UInt32.self)),
                filterBlockCount: Int(payload.integer(at: start + 21, UInt32.self)))
            guard run.slot < Self.slotCount, !runs.contains(where: { $0.slot == run.slot }),
                (1...max(run.rowCount, 1)).contains(run.filterBlockCount)
            else { return nil }
            runs.append(run)
        }
        position = [UInt8](copying: payload.extracting(end..<payload.byteCount))
    }
}
