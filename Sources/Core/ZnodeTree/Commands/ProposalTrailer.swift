package import CoreTypes

/// One period of leadership. Terms increase along the log, also across a restore, which resets ballots.
package struct Term: Hashable, Comparable, Sendable {
    /// The first slot that the leader had not applied when it began to serve.
    package var firstSlot: Slot
    package var ballot: Ballot

    package init(firstSlot: Slot, ballot: Ballot) { (self.firstSlot, self.ballot) = (firstSlot, ballot) }

    package static func < (left: Term, right: Term) -> Bool {
        left.firstSlot != right.firstSlot ? left.firstSlot < right.firstSlot : left.ballot < right.ballot
    }

    func append(to bytes: ByteBuilder) {
        bytes.append(littleEndian: firstSlot.rawValue)
        bytes.append(littleEndian: ballot.round)
        bytes.append(littleEndian: ballot.replica.rawValue)
    }

    @_lifetime(reader: copy reader)
    init(from reader: inout ByteReader) throws(ByteReader.EndOfBytes) {
        firstSlot = Slot(rawValue: try reader.integer())
        ballot = Ballot(round: try reader.integer(), replica: ReplicaID(rawValue: try reader.integer()))
    }
}

/// The leader's term and clocks, which follow the commands of a proposal from command version 6 on:
///
/// ```
/// 0  u64 first slot of the term
/// 8  u64 round of its ballot
/// 16 u8  replica of its ballot
/// 17 u64 monotonic clock, milliseconds
/// 25 i64 wall clock, milliseconds since 1970
/// ```
package struct ProposalTrailer: Equatable, Sendable {
    package static let encodedByteCount = 33

    package var term: Term
    /// Only differences within one term have a meaning.
    package var tick: Tick
    /// It is earlier than the proposal's timestamp after a clock was set back, because timestamps never decrease.
    package var wallClock: WallClockTime

    package init(term: Term, tick: Tick, wallClock: WallClockTime) {
        (self.term, self.tick, self.wallClock) = (term, tick, wallClock)
    }

    package func append(to bytes: ByteBuilder) {
        term.append(to: bytes)
        bytes.append(littleEndian: tick.rawValue)
        bytes.append(littleEndian: wallClock.rawValue)
    }

    init(_ bytes: RawSpan) throws(ByteReader.EndOfBytes) {
        var reader = ByteReader(bytes)
        term = try Term(from: &reader)
        tick = Tick(rawValue: try reader.integer())
        wallClock = WallClockTime(rawValue: try reader.integer())
    }
}
