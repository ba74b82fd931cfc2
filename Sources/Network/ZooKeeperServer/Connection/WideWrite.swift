import NIOCore
import PosixIO
import Synchronization
import SystemPackage

/// Writes a little to each of many connections, on two threads: a change that thousands watch, an answer to all who write.
///
/// The system takes ten microseconds and more for a write to a socket, and nothing else is worth doing before all have left.
/// So the event loop shares this work with a thread, and waits for its end. That makes it safe to write past the channels:
/// none of them does anything meanwhile, and none had anything to write before. What a socket does not take goes to its
/// channel, behind which everything is as if that had written all of it.
///
/// Thread: the server's event loop.
final class WideWrite<Connection> {
    /// With fewer connections the other thread would cost more than it helps.
    static var connectionCountMin: Int { 512 }
    /// Longer output is left to its channel.
    static var outputByteCountMax: Int { 4_096 }

    /// Of the round that is being gathered.
    private var jobs: [WideRound.Job] = []
    private var bytes = ByteBuffer()
    private var connections: [Connection] = []
    /// Those that the other thread may have begun with.
    private var given: [(round: WideRound, connections: [Connection])] = []

    private let meeting = WideRounds()
    private var helper: DedicatedThread?

    /// Takes what a connection is to write. Until `run` is over nothing may be done with its channel.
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

    /// Writes what is not written yet.
    ///
    /// - Parameter handBack: is given what a socket did not take.
    func run(_ handBack: (Connection, ByteBuffer) -> Void) {
        if !jobs.isEmpty { give() }
        for (round, _) in given { round.work() }
        meeting.finish()
        for (round, connections) in given {
            for (number, rest) in round.rest { handBack(connections[number], rest) }
        }
        given.removeAll(keepingCapacity: true)
    }

    /// Ends the thread.
    func end() {
        meeting.end()
        helper?.join()
        helper = nil
    }
}

/// Some of the work, for both threads: its jobs do not change, and each thread takes the next few that nobody has.
private final class WideRound: Sendable {
    struct Job {
        var descriptor: SystemPackage.FileDescriptor
        var bytes: Range<Int>
    }

    static let jobCount = 256
    private static let share = 32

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
    /// What sockets did not take, by the numbers of the jobs.
    var rest: [(job: Int, rest: ByteBuffer)] { refused.withLock { $0 } }

    /// Works until every job is taken.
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
            // If it fails, its channel will find the same error, and end.
            (try? job.descriptor.write(UnsafeRawBufferPointer(rebasing: all[job.bytes]))) ?? 0
        }
        guard written < job.bytes.count,
            let rest = bytes.getSlice(at: job.bytes.lowerBound + written, length: job.bytes.count - written)
        else { return }
        refused.withLock { $0.append((number, rest)) }
    }
}

/// Where the two threads meet.
private final class WideRounds: Sendable {
    private let rounds = Mutex<[WideRound]>([])
    private let isEnded = Atomic<Bool>(false)
    private let begun = WakeSignal()
    private let finished = WakeSignal()

    func add(_ round: WideRound) {
        rounds.withLock { $0.append(round) }
        begun.signal()
    }

    /// Waits for what the other thread has begun.
    func finish() {
        while rounds.withLock({ $0.contains { !$0.isDone } }) { finished.wait() }
        rounds.withLock { $0.removeAll() }
    }

    /// Helps until the end.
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
