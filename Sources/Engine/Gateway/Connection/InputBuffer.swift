internal import CoreTypes

/// The input that a connection has received and not taken: an incomplete frame, or requests that must wait.
struct InputBuffer {
    private var storage: ByteBuilder?
    private var start = 0

    private static let keptByteCountMax = 1_024

    var byteCount: Int { storage.map { $0.count - start } ?? 0 }

    func withBytes<Result>(_ body: (RawSpan) -> Result) -> Result {
        guard let storage else { return body(RawSpan()) }
        return body(storage.bytes.extracting(droppingFirst: start))
    }

    mutating func append(_ bytes: RawSpan) {
        if storage == nil { storage = ByteBuilder(capacity: bytes.byteCount) }
        storage?.append(bytes)
    }

    /// Makes room for this many bytes in total, so that a large frame is not copied while it arrives.
    func reserve(_ total: Int) { storage?.reserve(total - byteCount) }

    mutating func removeFirst(_ count: Int) {
        guard let storage else { return }
        start += count
        if start == storage.count {
            if start > Self.keptByteCountMax { self.storage = nil } else { storage.removeAll() }
            start = 0
        } else if start > max(1 << 16, byteCount / 2) {
            let consumed = exchange(&self, with: InputBuffer())
            consumed.withBytes { append($0) }
        }
    }
}

/// A connection's submitted commands that have no result yet.
struct WritesInFlight {
    private(set) var count = 0
    /// Their approximate size.
    private(set) var byteCount = 0
    /// The size of the largest since none was in flight.
    private(set) var largestByteCount = 0
    /// The position in the queue of `Wait.writeQueue`; see `LoadControl.wait(forWriteOf:of:)`.
    var rank = 0
    var priority = PriorityPause()

    /// - Parameter share: how much more of the queue the command takes than its size.
    mutating func add(byteCount added: Int, share: Int = 0) {
        largestByteCount = max(largestByteCount, added)
        count += 1
        byteCount += added + share
    }

    mutating func removeFirst() {
        byteCount -= byteCount / max(count, 1)
        count -= 1
        if count == 0 { largestByteCount = 0 }
    }
}
