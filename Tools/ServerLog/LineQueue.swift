import Glibc
import PosixIO
import Synchronization

/// A bounded queue of log lines, and the thread that writes them. A stalled pipe or a hung file blocks only that thread.
///
/// Ordinary lines beyond `byteCountMax` are dropped. Audit lines make the queue report `isBehind` at that size, so that the
/// server holds back writes. Sessions can still end and authenticate, so audit lines have a last limit too.
final class LineQueue: Sendable {
    private struct State {
        var bytes: [UInt8] = []
        /// The sizes of the lines that are queued or being written.
        var ordinaryByteCount = 0
        var auditByteCount = 0
        var unreportedCount = 0
        var isWriting = false
    }

    private let state = Mutex(State())
    /// Runs until the process exits, and is never joined, because it may hang in a write.
    private let thread = Mutex<DedicatedThread?>(nil)
    private let wake = WakeSignal()
    private let isFull = Atomic(false)
    private let dropped = Atomic(0)

    private static let byteCountMax = 1 << 20
    private static let auditByteCountMax = 256 << 20
    private static let flushMilliseconds = 2_000

    /// - Parameters:
    ///   - write: writes whole lines, and may block.
    ///   - reportDropped: called once writing works again, with the number of lines that were dropped meanwhile.
    init(name: String, write: @escaping @Sendable ([UInt8]) -> Void, reportDropped: @escaping @Sendable (Int) -> Void) {
        let started = DedicatedThread(name: name) { [self] in
            while true {
                wake.wait()
                while writeBatch(write, reportDropped) {}
            }
        }
        thread.withLock { $0 = started }
    }

    /// The queue of standard error.
    convenience init(reportingDropped line: @escaping @Sendable (Int) -> String) {
        self.init(name: "aviary-stderr") {
            Self.write($0, to: STDERR_FILENO)
        } reportDropped: {
            Self.write(Array((line($0) + "\n").utf8), to: STDERR_FILENO)
        }
    }

    var isBehind: Bool { isFull.load(ordering: .relaxed) }
    var droppedCount: Int { dropped.load(ordering: .relaxed) }

    /// - Parameter lines: each ends with a newline.
    func append(_ lines: some Collection<UInt8>, isAudit: Bool) {
        let isIdle = state.withLock { state in
            guard isAudit ? state.auditByteCount < Self.auditByteCountMax : state.ordinaryByteCount < Self.byteCountMax
            else {
                let count = lines.count { $0 == UInt8(ascii: "\n") }
                state.unreportedCount += count
                dropped.add(count, ordering: .relaxed)
                return false
            }
            state.bytes += lines
            if isAudit { state.auditByteCount += lines.count } else { state.ordinaryByteCount += lines.count }
            isFull.store(state.auditByteCount >= Self.byteCountMax, ordering: .relaxed)
            return !exchange(&state.isWriting, with: true)
        }
        if isIdle { wake.signal() }
    }

    /// Waits until all lines are written, but only briefly, so that a stalled reader cannot prevent the exit.
    func flush() {
        for _ in 0..<Self.flushMilliseconds where state.withLock({ $0.isWriting }) { usleep(1_000) }
    }

    /// Returns false if the queue is empty.
    private func writeBatch(_ write: ([UInt8]) -> Void, _ reportDropped: (Int) -> Void) -> Bool {
        let (bytes, ordinary, audit) = state.withLock { state in
            state.isWriting = !state.bytes.isEmpty
            return (exchange(&state.bytes, with: []), state.ordinaryByteCount, state.auditByteCount)
        }
        guard !bytes.isEmpty else { return false }
        write(bytes)
        let droppedCount = state.withLock { state in
            state.ordinaryByteCount -= ordinary
            state.auditByteCount -= audit
            isFull.store(state.auditByteCount >= Self.byteCountMax, ordering: .relaxed)
            return exchange(&state.unreportedCount, with: 0)
        }
        if droppedCount > 0 { reportDropped(droppedCount) }
        return true
    }

    /// Waits for a slow reader, and stops at any other failure.
    ///
    /// - Returns: the number of bytes that were written.
    @discardableResult
    static func write(_ bytes: [UInt8], to descriptor: Int32) -> Int {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            guard count > 0 || errno == EINTR || errno == EAGAIN else { break }
            if count > 0 { rest = rest.dropFirst(count) } else { usleep(1_000) }
        }
        return bytes.count - rest.count
    }
}
