import CoreTypes

/// The requests of Curator's `InterProcessMutex`. Each client releases the lock at once, and queues for it again.
final class LockRecipe {
    private let path: String
    private let list: Request
    private var random = SplitMix64(seed: 1)
    private var end: UInt64 = 0
    private var lastHolder = -1
    private var askedAt: [UInt64] = []
    /// The time from each client's create until it held the lock.
    private(set) var waits = LatencyHistogram()

    init(root: String) {
        path = "\(root)/bench-lock"
        list = .list(path)
    }

    /// Returns the handovers per second.
    func run(_ crowd: Crowd, nanoseconds: UInt64) throws -> Double {
        try crowd.perform([Request(.create, path)])
        let startedAt = monotonicNanoseconds()
        end = startedAt + nanoseconds
        askedAt = crowd.members.map { _ in startedAt }
        try crowd.each(enqueue)
        let rate = perSecond(Int(waits.count), since: startedAt)
        try crowd.perform([Request(.delete, path)])
        return rate
    }

    private func enqueue(_ member: CrowdMember) {
        askedAt[member.number] = monotonicNanoseconds()
        // Curator starts each name with a UUID, so the children do not sort by their sequence numbers.
        let prefix = "\(path)/_c_\(String(random.next() | 1 << 63, radix: 16))-0000-0000-000000000-lock-"
        member.send(Request(.create, prefix, mode: .ephemeralSequential, first: prefix.utf8.count + 10)) { reply in
            guard let own = reply.buffer else { throw BenchmarkError("wrong reply: a create returned no path") }
            self.attempt(member, own: String(decoding: own, as: UTF8.self), rank: ChildName.rank(own))
        }
    }

    private func attempt(_ member: CrowdMember, own: String, rank: Int) {
        member.send(list) { [self] reply in
            var (previous, isListed) = (nil as ChildName?, false)
            try ChildName.scan(reply) { name in
                if name.rank == rank { isListed = true }
                if name.rank < rank, name.rank > previous?.rank ?? -1 { previous = name }
            }
            guard isListed, rank > lastHolder else {
                throw BenchmarkError("wrong reply: a list of the lock's waiters omitted \(own)")
            }
            guard let previous else {
                lastHolder = rank
                waits.record(monotonicNanoseconds() - askedAt[member.number])
                return member.send(Request(.delete, own)) { [self] _ in
                    if monotonicNanoseconds() < end, !Interruption.isPending { enqueue(member) }
                }
            }
            let watched = "\(path)/\(previous.text)"
            member.send(Request(.get, watched, watches: true, error: nil)) { [self] reply in
                guard reply.error == 0 else { return attempt(member, own: own, rank: rank) }
                member.expect(WatchEvent.deleted.body(watched)) { self.attempt(member, own: own, rank: rank) }
            }
        }
    }
}

/// The requests of Curator's `SimpleDistributedQueue`. To take an item, a consumer lists the queue, and then gets and
/// deletes the items in order until a delete succeeds.
final class QueueRecipe {
    private let path: String
    private let list: Request
    private let value = LoadPlan.value(byteCount: 100)
    private let itemCount: Int
    private var takenCount = 0

    init(root: String, itemCount: Int) {
        self.itemCount = itemCount
        path = "\(root)/bench-queue"
        list = .list(path)
    }

    /// Fills the queue, and returns the items per second at which the crowd empties it.
    func run(_ crowd: Crowd) throws -> Double {
        let offer = Request(.create, "\(path)/n", value: value, mode: .sequential)
        try crowd.perform([Request(.create, path)] + repeatElement(offer, count: itemCount))
        try crowd.each { $0.send(Request(frame: SessionFrames.sync)) }
        let startedAt = monotonicNanoseconds()
        try crowd.each(take)
        try crowd.closeIfInterrupted()
        let rate = perSecond(itemCount, since: startedAt)
        guard takenCount == itemCount else {
            throw BenchmarkError("wrong reply: the consumers took \(takenCount) of \(itemCount) items")
        }
        try crowd.perform([Request(.delete, path)])
        return rate
    }

    private func take(_ member: CrowdMember) {
        member.send(list) { [self] reply in
            // The remaining items have consecutive numbers, so finding the first replaces the recipe's sort.
            var lowest: ChildName?
            let count = try ChildName.scan(reply) { if $0.rank < lowest?.rank ?? .max { lowest = $0 } }
            guard let lowest, !Interruption.isPending else { return }
            guard count <= itemCount, lowest.text == Request.name(itemCount - count) else {
                throw BenchmarkError("wrong reply: the last \(count) of \(itemCount) items start with \(lowest.text)")
            }
            claim(itemCount - count, member)
        }
    }

    private func claim(_ number: Int, _ member: CrowdMember) {
        guard number < itemCount else { return take(member) }
        let item = "\(path)/\(Request.name(number))"
        member.send(Request(.get, item, first: value.count, error: nil)) { [self] reply in
            guard reply.error == 0 else { return claim(number + 1, member) }
            member.send(Request(.delete, item, error: nil)) { [self] reply in
                guard reply.error == 0 else { return claim(number + 1, member) }
                takenCount += 1
                take(member)
            }
        }
    }
}

/// The name of a sequential child, in a receive buffer.
private struct ChildName {
    let bytes: UnsafeRawBufferPointer
    let rank: Int

    var text: String { String(decoding: bytes, as: UTF8.self) }

    /// The last eight digits as one word, which sorts like the sequence number.
    static func rank(_ name: UnsafeRawBufferPointer) -> Int {
        Int(bigEndian: name.loadUnaligned(fromByteOffset: name.count - 8, as: Int.self))
    }

    /// Calls `body` with each name of a list whose names have equal lengths, and returns their number.
    @discardableResult
    static func scan(_ reply: Reply, _ body: (ChildName) -> Void) throws -> Int {
        let (count, length) = (Int(reply.number(Int32.self, at: 0) ?? -1), Int(reply.number(Int32.self, at: 4) ?? 8))
        guard let start = reply.body.baseAddress, count == 0 || length >= 8,
            reply.body.count == 4 + count * (4 + length) + ReplyLayout.statByteCount
        else {
            throw BenchmarkError("wrong reply: a list of \(count) children has \(reply.body.count) bytes")
        }
        for index in 0..<count {
            let name = UnsafeRawBufferPointer(start: start + 8 + index * (4 + length), count: length)
            body(ChildName(bytes: name, rank: rank(name)))
        }
        return count
    }
}
