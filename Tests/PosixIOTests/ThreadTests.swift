import CoreTypes
import PosixIO
import Synchronization
import TestSupport
import Testing

@Suite("Threads, signals, locks")
struct ThreadTests {
    @Test("a wait consumes earlier signals, which coalesce")
    func signalFirst() {
        let signal = WakeSignal()
        signal.signal()
        signal.signal()
        #expect(signal.wait(nanoseconds: 1))
        #expect(!signal.wait(nanoseconds: 1))
    }

    @Test("two threads wake each other alternately without losing a wake-up")
    func turns() {
        let ping = WakeSignal()
        let pong = WakeSignal()
        let count = Atomic<Int>(0)
        let thread = DedicatedThread(name: "pong", niceness: 1) {
            for _ in 0..<2000 {
                ping.wait()
                count.add(1, ordering: .relaxed)
                pong.signal()
            }
        }
        for _ in 0..<2000 {
            ping.signal()
            pong.wait()
        }
        thread.join()
        #expect(count.load(ordering: .relaxed) == 2000)
    }

    @Test("a lock excludes")
    func locks() {
        // Sendable because `value` is touched only while `lock` is held.
        final class Counter: @unchecked Sendable {
            // Guarded by `lock`.
            var value = 0
            let lock = Lock()
        }
        let counter = Counter()
        let threads = (0..<4).map { index in
            DedicatedThread(name: "adder \(index)") {
                for _ in 0..<10_000 {
                    counter.lock.lock()
                    counter.value += 1
                    counter.lock.unlock()
                }
            }
        }
        for thread in threads { thread.join() }
        #expect(counter.value == 40_000)
    }

    @Test("the monotonic clock does not go back")
    func monotonic() {
        let first = MonotonicClock.nanoseconds
        #expect(MonotonicClock.nanoseconds >= first)
        #expect(WallClock.now.rawValue > 1_600_000_000_000)
    }

    @Test("aligned memory is aligned, zero at first, and rounded up")
    func alignedBuffer() {
        let buffer = AlignedBuffer(byteCount: 4097)
        #expect(buffer.byteCount == 8192)
        buffer.store(littleEndian: UInt32(0x0102_0304), at: 4094)
        let bytes = buffer.bytes(4092..<4100)
        #expect((0..<8).map { bytes.byte(at: $0) } == [0, 0, 4, 3, 2, 1, 0, 0])
        buffer.fillWithZeros(4094..<4098)
        #expect((0..<8).allSatisfy { buffer.bytes(4092..<4100).unsafeLoad(fromByteOffset: $0, as: UInt8.self) == 0 })
    }
}
