/// Builds the filter of a run whose number of keys is known only at the end.
struct RunFilterBuilder {
    /// The hashes of a run of ordinary size.
    private var hashes: [UInt64] = []
    /// A filter with room for all hashes of a large run. Keeping the hashes themselves would take four times the memory.
    private let large: RunFilter?
    private var count = 0

    static let smallFilterByteCountMax = 1_048_576
    private static let foldMax = 64

    /// - Parameter filterByteCountMax: an upper bound on the filter's size, or 0 if the run is known to be small.
    init(filterByteCountMax: Int = 0) {
        let blockCount = (filterByteCountMax / RunFilter.blockByteCount / Self.foldMax + 1) * Self.foldMax
        large = filterByteCountMax > Self.smallFilterByteCountMax ? RunFilter(blockCount: blockCount) : nil
    }

    mutating func add(_ hash: UInt64) {
        count += 1
        if let large { large.insert(hash) } else { hashes.append(hash) }
    }

    func makeFilter() -> RunFilter {
        let blockCount = count / RunFilter.hashesPerBlock + 1
        guard let large else {
            let filter = RunFilter(blockCount: blockCount)
            for hash in hashes { filter.insert(hash) }
            return filter
        }
        var factor = Self.foldMax
        while factor > 1, large.blocks.count / factor < blockCount { factor /= 2 }
        return factor == 1 ? large : large.folded(by: factor)
    }
}
