/// The znodes that are created for a workload, and the sizes of their values.
struct TreeShape: Sendable, Equatable {
    /// A tree of up to this many znodes stays in every cache, so its results are labeled as hot keys.
    static let hotKeyCountMax = 10_000

    var keys: KeySpace
    var valueByteCounts: ClosedRange<Int>
    var content = ValueContent.constant

    /// Trees of different shapes have different roots, because a get checks the size of its value.
    ///
    /// - Parameter workload: nil for the run's default tree.
    init(_ workload: Workload?, on recipe: ServerRecipe, _ options: ServerComparison.Options) throws {
        if let childCount = workload?.childCount {
            let nameByteCount = workload?.nameByteCount ?? KeySpace.usualNameByteCount
            keys = try KeySpace(root: "bench-list-\(childCount)-\(nameByteCount)", keyCount: childCount, depth: 2)
            keys.nameByteCount = nameByteCount
            keys.parent = recipe.root
            valueByteCounts = 0...0
            return
        }
        let (file, size) = (workload?.file, workload?.valueByteCount ?? options.valueByteCount)
        let sizes = file?.valueByteCounts ?? size...size
        let childCount = file?.childCount ?? KeySpace.directoryKeyCount
        let capacity = childCount * KeySpace.directoryCountMax
        let fitting = min(
            capacity, max(16, 2 * options.defaultTreeByteCountMax / max(1, sizes.lowerBound + sizes.upperBound)))
        let count =
            file?.znodeCount ?? recipe.keyCount ?? min(options.keyCount, options.isKeyCountDefault ? fitting : .max)
        guard count <= capacity else {
            throw BenchmarkError(
                "\(count) znodes need more than \(KeySpace.directoryCountMax) directories; raise children in the workload file"
            )
        }
        let depth = file.map { $0.depth ?? max(3, options.depth) } ?? options.depth
        let isUsual =
            file?.znodeCount == nil && sizes == size...size && depth == options.depth
            && childCount == KeySpace.directoryKeyCount
        let suffix = size == options.valueByteCount ? "" : "-\(size)"
        let root =
            isUsual ? "bench\(suffix)" : "bench-\(count)-\(depth)-\(childCount)-\(sizes.lowerBound)-\(sizes.upperBound)"
        keys = try KeySpace(root: root, keyCount: count, depth: depth)
        keys.parent = recipe.root
        keys.childCount = childCount
        valueByteCounts = sizes
        content = options.content
    }

    /// Whether request templates can create the tree.
    var fitsTemplates: Bool { valueByteCounts.count == 1 && keys.childCount == KeySpace.directoryKeyCount }

    /// An estimate of the tree's size in ZooKeeper's heap, which needs about 400 bytes per znode in addition to values.
    var heapByteCount: Int { keys.keyCount * (400 + (valueByteCounts.lowerBound + valueByteCounts.upperBound) / 2) }

    /// The request that creates a key. The value sizes are spread evenly over their range.
    func creation(of key: Int) -> MixRequest {
        let size = valueByteCounts.lowerBound + key &* 2_654_435_761 % valueByteCounts.count
        return MixRequest(operation: .create, key: key, valueByteCount: size)
    }

    /// States the tree's size and the distribution of a workload's keys.
    func label(_ workload: Workload) -> String {
        let size = "\(Format.count(keys.keyCount)) znodes"
        if workload.kind.grows { return "\(size), new keys" }
        if workload.childCount != nil { return "\(size), one directory" }
        let distribution = workload.file?.distribution ?? (workload.kind.isZipf ? .zipf : .uniform)
        return "\(size), \(distribution)\(keys.keyCount <= Self.hotKeyCountMax ? ", hot keys" : "")"
    }
}
