internal import CoreTypes
internal import ReplicaEngine
internal import ZnodeTree
internal import ZooKeeperWire

/// Holds back a connection's input while another thread reads the store pages that it needs. The requests stay in the
/// input buffer meanwhile, as if they had arrived later, so no ordering rule is affected.
struct ColdRequests {
    /// Whether the last examination needed the disk. A cold request costs the event loop ten times as much as a cached
    /// one, so the next examination waits for an iteration of its own.
    var expectsMisses = false
    /// The number of leading bytes of the input that have been examined. A request is examined once, so it proceeds
    /// even if its pages are evicted again.
    private(set) var examinedByteCount = 0
    /// Whether the last examination left the lookahead of some writes to the engine.
    private(set) var hasSkippedWrites = false

    /// With fewer writes in flight and a warm store, a write's lookahead can overlap with its sync. The limit keeps the
    /// event loop's wait short if the store turns out to be cold.
    private static let unexaminedCountMax = 256

    /// A longer input has enough requests for a round of its own.
    fileprivate static let sharedByteCountMax = 1_024

    /// Whether a standalone server should defer an input to the end of the event-loop iteration, for `examineTogether`.
    static func isWorthSharing(byteCount: Int, on gateway: WireGateway) -> Bool {
        gateway.engine.reads.expectsCachedPages && gateway.traffic.isCrowded
            && byteCount <= sharedByteCountMax
    }

    mutating func noteTaken(byteCount: Int) { examinedByteCount = max(examinedByteCount - byteCount, 0) }

    /// Examines the complete frames from `offset` on, and returns their lookups that would wait for the disk.
    mutating func examine(_ bytes: RawSpan, from offset: Int, for gateway: WireGateway) -> LookupList? {
        var skippableCount = Self.skippableCount(of: gateway)
        return gateway.engine.shared.lookAhead { add(bytes, from: offset, &skippableCount, to: &$0, &$1) }
    }

    /// Examines the short inputs of several connections in one round, so that more CPU cache misses overlap. If any page
    /// is missing, each connection examines its input again, and only those that need the disk wait.
    static func examineTogether(_ connections: [Connection], for gateway: WireGateway) {
        guard connections.count > 1, gateway.engine.reads.expectsCachedPages else { return }
        var skippableCount = skippableCount(of: gateway)
        let missing = gateway.engine.shared.lookAhead { lookahead, tree in
            for connection in connections where connection.mayShareLookahead {
                connection.input.withBytes {
                    connection.intake.cold.add($0, from: 0, &skippableCount, to: &lookahead, &tree)
                }
            }
        }
        guard missing != nil else { return }
        for connection in connections { connection.intake.cold.examinedByteCount = 0 }
    }

    /// The number of further writes whose lookahead may be left to the engine.
    private static func skippableCount(of gateway: WireGateway) -> Int {
        gateway.engine.reads.isWarm ? unexaminedCountMax - gateway.outstandingCount : 0
    }

    private mutating func add(
        _ bytes: RawSpan, from first: Int, _ skippableCount: inout Int, to lookahead: inout Lookahead,
        _ tree: inout ZnodeTree
    ) {
        (examinedByteCount, hasSkippedWrites) = (first, false)
        while !lookahead.isFull, bytes.byteCount - examinedByteCount >= FrameLength.byteCount {
            let start = examinedByteCount + FrameLength.byteCount
            let count = Int(bytes.integer(bigEndianAt: examinedByteCount, Int32.self))
            guard count >= RequestHeader.byteCount, count <= bytes.byteCount - start else { return }
            examinedByteCount = start + count
            let operation = OpCode(rawValue: bytes.integer(bigEndianAt: start + 4, Int32.self))
            if skippableCount > 0, operation != .multi, operation != .removeRecursive,
                operation.isWrite
            {
                (skippableCount, hasSkippedWrites) = (skippableCount - 1, true)
                continue
            }
            lookahead.add(operation, body: bytes.extracting(start + RequestHeader.byteCount..<start + count), &tree)
        }
    }
}

extension Connection {
    fileprivate var mayShareLookahead: Bool {
        intake.cold.examinedByteCount == 0 && input.byteCount <= ColdRequests.sharedByteCountMax && phase == .served
            && !isLoginRequired && !isAdmin
    }
}
