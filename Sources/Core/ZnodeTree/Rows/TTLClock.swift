package import CoreTypes

/// The replicated clock that TTLs follow from command version 6 on.
///
/// It advances by the leader's monotonic clock between two proposals of one term, and stands still between terms. It
/// therefore never runs faster than real time, whatever a wall clock does.
package struct TTLClock: Equatable, Sendable {
    /// The highest term of any applied proposal.
    package private(set) var term: Term
    /// The leader's monotonic clock in the last proposal of that term.
    private var tick: Tick
    /// Milliseconds. The clock starts at the last timestamp of version 5, so that `mtime` can serve as its reading for a
    /// znode that was last written before.
    package private(set) var time: Int64

    init(_ trailer: ProposalTrailer, after lastTime: WallClockTime) {
        (term, tick, time) = (trailer.term, trailer.tick, lastTime.rawValue)
    }

    /// The time that a proposal with this term and monotonic clock would set.
    package func time(in term: Term, at tick: Tick) -> Int64 {
        guard term == self.term, tick > self.tick else { return time }
        return time &+ Int64(truncatingIfNeeded: tick.rawValue - self.tick.rawValue)
    }

    mutating func advance(to trailer: ProposalTrailer) {
        guard trailer.term > term || trailer.term == term && trailer.tick > tick else { return }
        time = time(in: trailer.term, at: trailer.tick)
        (term, tick) = (trailer.term, trailer.tick)
    }

    func encode(into builder: ByteBuilder) {
        term.append(to: builder)
        builder.append(littleEndian: tick.rawValue)
        builder.append(littleEndian: time)
    }

    @_lifetime(reader: copy reader)
    init(from reader: inout ByteReader) throws(ByteReader.EndOfBytes) {
        term = try Term(from: &reader)
        tick = Tick(rawValue: try reader.integer())
        time = try reader.integer()
    }
}

/// The payload of the system row of a container or TTL znode: its path. For a TTL znode that was written under a
/// `TTLClock`, a zero byte and that clock's time precede the path.
struct ReapableRow {
    let payload: [UInt8]

    private static let prefixByteCount = 9

    init(payload: [UInt8]) { self.payload = payload }

    init(path: [UInt8], writtenAt time: Int64?) {
        guard let time else {
            payload = path
            return
        }
        payload = [0] + (0..<8).map { UInt8(truncatingIfNeeded: time >> (8 * $0)) } + path
    }

    private var hasTime: Bool { payload.count > Self.prefixByteCount && payload[0] == 0 }

    var path: [UInt8] { hasTime ? Array(payload[Self.prefixByteCount...]) : payload }

    var writtenAt: Int64? { hasTime ? unsafe payload.span.bytes.integer(at: 1, Int64.self) : nil }
}
