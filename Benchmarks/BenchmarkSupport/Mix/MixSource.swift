import CoreTypes

/// One request of a workload file.
struct MixRequest {
    var operation: Operation
    /// The key in the tree. A znode that a session creates is a sibling of this key.
    var key: Int
    /// The number of a znode that the session creates, or nil for the key itself.
    var serial: Int?
    var valueByteCount = 0
    var watches = false
    /// The time from which its latency is measured.
    var dueAt: UInt64 = 0
}

/// Chooses the requests of one session, and tracks the znodes that the session has created.
///
/// Every request must succeed. A session therefore reads and deletes a new znode only after its own create was
/// acknowledged.
struct MixSource {
    private let file: WorkloadFile
    private let keyCount: Int
    private let valueByteCounts: ClosedRange<Int>
    /// Each operation, with the sum of the weights up to and including its own.
    private var thresholds: [(operation: Operation, sum: Int)] = []
    private var weightSum = 0
    private var generator: SplitMix64
    private var createCount = 0
    /// The session's own znodes, oldest first.
    private var created: ArraySlice<(key: Int, serial: Int)> = []

    init(_ file: WorkloadFile, on tree: TreeShape, seed: UInt64) {
        self.file = file
        keyCount = tree.keys.keyCount
        valueByteCounts = tree.valueByteCounts
        generator = SplitMix64(seed: seed)
        for operation in Operation.allCases {
            weightSum += file.weights[operation, default: 0]
            thresholds.append((operation, weightSum))
        }
    }

    mutating func next() -> MixRequest {
        let draw = below(weightSum)
        let operation = thresholds.first { draw < $0.sum }?.operation ?? .get
        return operation == .delete ? nextDelete() ?? next(.create) : next(operation)
    }

    /// Returns a request other than a delete.
    mutating func next(_ operation: Operation) -> MixRequest {
        var request = MixRequest(operation: operation, key: 0)
        switch file.distribution {
        case .uniform: request.key = below(keyCount)
        case .zipf: request.key = Zipf.key(generator.next(), among: keyCount)
        // Spread the inserts, because they would otherwise accumulate in one directory.
        case .latest where operation == .create: request.key = below(keyCount)
        case .latest:
            let age = Zipf.rank(generator.next(), among: keyCount + created.count)
            if age < created.count {
                let znode = created[created.endIndex - 1 - age]
                (request.key, request.serial) = (znode.key, znode.serial)
            } else {
                request.key = keyCount - 1 - (age - created.count)
            }
        }
        if operation == .create {
            request.serial = createCount % KeySpace.keyCountMax
            createCount += 1
        }
        if operation.isWrite {
            request.valueByteCount = valueByteCounts.lowerBound + below(valueByteCounts.count)
        } else {
            request.watches = below(100) < file.watchPercent
        }
        return request
    }

    /// Returns the delete of the session's oldest znode, or nil if it has none.
    mutating func nextDelete() -> MixRequest? {
        created.popFirst().map { MixRequest(operation: .delete, key: $0.key, serial: $0.serial) }
    }

    mutating func acknowledge(_ request: MixRequest) {
        if request.operation == .create, let serial = request.serial { created.append((request.key, serial)) }
    }

    private mutating func below(_ count: Int) -> Int { Int(((generator.next() >> 32) * UInt64(count)) >> 32) }
}
