internal import PosixIO
internal import Synchronization

/// Limits the growth of the file while a scrub or a snapshot holds a read transaction.
///
/// LMDB reuses no page meanwhile, so every byte written may enlarge the file. A long read therefore earns an allowance
/// of written bytes in proportion to its progress. When half of the allowance is used, the read stops throttling
/// itself. When all of it is used, the writer pauses between transactions. Those pauses are limited, so a read that
/// hangs cannot stop writes; a compaction then bounds the growth.
final class LongReads: Sendable {
    /// For each read, the total of bytes written at which its allowance ends, and the size of that allowance.
    private let reads = Mutex<[Int: (limit: Int, allowance: Int)]>([:])
    private let writtenByteCount = Atomic(0)
    private let progress = WakeSignal()

    /// The allowance of a read that has just begun.
    private static let initialByteCount = 16 * 1_048_576
    /// The writer's longest pause, as a multiple of the duration of its last transaction.
    private static let pauseFactor: UInt64 = 4
    private static let pauseNanosecondsMax: UInt64 = 200_000_000

    func begin(_ reader: Int) {
        let limit = writtenByteCount.load(ordering: .relaxed) + Self.initialByteCount
        reads.withLock { $0[reader] = (limit, Self.initialByteCount) }
    }

    func end(_ reader: Int) {
        reads.withLock { $0[reader] = nil }
        progress.signal()
    }

    /// Records that a read has advanced.
    ///
    /// - Parameter passCount: how many times the read passes over the store.
    /// - Returns: whether the read should continue at full speed.
    @discardableResult
    func advance(_ reader: Int, byteCount: Int, passCount: Int) -> Bool {
        let (earned, written) = (byteCount * 2 / 5 / passCount, writtenByteCount.load(ordering: .relaxed))
        defer { progress.signal() }
        return reads.withLock { reads in
            guard let read = reads[reader] else { return false }
            let (limit, allowance) = (read.limit + earned, read.allowance + earned)
            reads[reader] = (limit, allowance)
            return written > limit - allowance / 2
        }
    }

    func noteWritten(byteCount: Int) { writtenByteCount.wrappingAdd(byteCount, ordering: .relaxed) }

    /// Whether a read has used up its allowance.
    var isExceeded: Bool {
        let written = writtenByteCount.load(ordering: .relaxed)
        return reads.withLock { $0.values.contains { written > $0.limit } }
    }

    /// Pauses the writer while a read has used up its allowance.
    func pause(afterWorkOf nanoseconds: UInt64) {
        let end = MonotonicClock.nanoseconds + min(nanoseconds * Self.pauseFactor, Self.pauseNanosecondsMax)
        while isExceeded {
            let now = MonotonicClock.nanoseconds
            guard now < end else { return }
            _ = progress.wait(nanoseconds: end - now)
        }
    }
}
