import NIOCore
import PosixIO
import Synchronization
import SystemPackage

/// Writes small outputs to many connections on two threads, for example when thousands of clients watch one znode.
///
/// A socket write takes ten microseconds or more, and nothing is more urgent than finishing these writes. The event
/// loop therefore shares them with a helper thread and waits for it. That makes bypassing the channels safe: they are
/// idle meanwhile, and had no pending output. Bytes that a socket does not accept go to its channel, which continues as
/// if it had done the whole write.
///
/// Thread: the server's event loop.
final class WideWrite<Connection> {
    /// The minimum number of connections for which socket writes are shared with a helper thread. With fewer, the
    /// thread would cost more than it saves.
    static var connectionCountMin: Int { 256 }
    /// The maximum output of one connection that is written directly to its socket. Longer output goes through the
    /// connection's channel.
    static var outputByteCountMax: Int { 4_096 }

    /// The socket writes collected for the next batch (`WideRound`).
    private var jobs: [WideRound.Job] = []
    private var bytes = ByteBuffer()
    private var connections: [Connection] = []
    /// The batches of socket writes that were handed to the helper thread, which may already have started on them.
    private var given: [(round: WideRound, connections: [Connection])] = []

    private let meeting = WideRounds()
    private var helper: DedicatedThread?

    /// Queues a connection's output. Its channel must not be used until `run` returns.
    func add(_ output: RawSpan, of connection: Connection, to descriptor: SystemPackage.FileDescriptor) {
        let start = bytes.writerIndex
        bytes.writeBytes(output)
        jobs.append(WideRound.Job(descriptor: descriptor, bytes: start..<bytes.writerIndex))
        connections.append(connection)
        if jobs.count == WideRound.jobCount { give() }
    }

    private func give() {
        let round = WideRound(jobs, bytes)
        given.append((round, connections))
        jobs.removeAll(keepingCapacity: true)
        bytes = ByteBuffer()
        connections = []
        guard DedicatedThread.processorCount > 1 else { return }
        if helper == nil { helper = DedicatedThread(name: "wide-write") { [meeting] in meeting.help() } }
        meeting.add(round)
    }

    /// Writes all queued output, and waits for the helper thread.
    ///
    /// - Parameter completion: called for each write, with the bytes that its socket did not accept. It may use the
    ///   connection's channel.
    func run(_ completion: (Connection, ByteBuffer?) -> Void) {
        if !jobs.isEmpty { give() }
        for (round, _) in given { round.work() }
        meeting.finish()
        for (round, connections) in exchange(&given, with: []) {
            let rests = Dictionary(uniqueKeysWithValues: round.rest.map { ($0.job, $0.rest) })
            for (number, connection) in connections.enumerated() { completion(connection, rests[number]) }
        }
    }

    /// Stops the helper thread.
    func end() {
        meeting.end()
        helper?.join()
        helper = nil
    }
}

/// An immutable batch of writes that both threads share. Each thread claims the next few unclaimed jobs.
private final class WideRound: Sendable {
    struct Job {
        var descriptor: SystemPackage.FileDescriptor
        var bytes: Range<Int>
    }

    static let jobCount = 128
    private static let share = 16

    private let jobs: [WideRound.Job]
    private let bytes: ByteBuffer
    private let taken = Atomic<Int>(0)
    private let done = Atomic<Int>(0)
    private let refused = Mutex<[(job: Int, rest: ByteBuffer)]>([])

    init(_ jobs: [WideRound.Job], _ bytes: ByteBuffer) {
        self.jobs = jobs
        self.bytes = bytes
    }

    var isTaken: Bool { taken.load(ordering: .relaxed) >= jobs.count }
    var isDone: Bool { done.load(ordering: .acquiring) == jobs.count }
    /// The bytes that sockets did not accept, with the index of each job.
    var rest: [(job: Int, rest: ByteBuffer)] { refused.withLock { $0 } }

    /// Executes jobs until all are claimed.
    func work() {
        while !isTaken {
            let first = taken.wrappingAdd(Self.share, ordering: .relaxed).oldValue
            guard first < jobs.count else { return }
            let last = min(first + Self.share, jobs.count)
            for number in first..<last { write(number) }
            done.wrappingAdd(last - first, ordering: .acquiringAndReleasing)
        }
    }

    private func write(_ number: Int) {
        let job = jobs[number]
        let written = bytes.withUnsafeReadableBytes { all in
            // After an error, the channel's own write fails too and closes it.
            (try? job.descriptor.write(UnsafeRawBufferPointer(rebasing: all[job.bytes]))) ?? 0
        }
        guard written < job.bytes.count,
            let rest = bytes.getSlice(at: job.bytes.lowerBound + written, length: job.bytes.count - written)
        else { return }
        refused.withLock { $0.append((number, rest)) }
    }
}

/// The queue of batches of socket writes, and the signals between the event loop and the helper thread.
private final class WideRounds: Sendable {
    private let rounds = Mutex<[WideRound]>([])
    private let isEnded = Atomic<Bool>(false)
    private let begun = WakeSignal()
    private let finished = WakeSignal()

    func add(_ round: WideRound) {
        rounds.withLock { $0.append(round) }
        begun.signal()
    }

    /// Waits until the helper thread has finished the jobs that it claimed.
    func finish() {
        while rounds.withLock({ $0.contains { !$0.isDone } }) { finished.wait() }
        rounds.withLock { $0.removeAll() }
    }

    /// The helper thread's main loop.
    func help() {
        while !isEnded.load(ordering: .acquiring) {
            begun.wait()
            while let round = rounds.withLock({ $0.first { !$0.isTaken } }) {
                round.work()
                finished.signal()
            }
        }
    }

    func end() {
        isEnded.store(true, ordering: .releasing)
        begun.signal()
    }
}
