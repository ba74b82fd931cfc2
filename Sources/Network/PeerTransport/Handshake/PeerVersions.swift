internal import CoreTypes
internal import PeerWire

/// What a program can say to other replicas, hear from them, and execute with them.
///
/// Two programs talk in the highest versions that both know, so that the servers of a cluster can be exchanged one by one.
package struct PeerVersions: Hashable, Sendable {
    /// Of handshake and frames. 2: large bodies go in parts.
    package var frames: ClosedRange<UInt16>
    /// Of the messages in them: `PeerWire.version`.
    package var messages: ClosedRange<UInt16>
    /// The highest version of the state machine that the program executes. Which one is in force is the engines' to say.
    package var commands: UInt16

    package init(frames: ClosedRange<UInt16>, messages: ClosedRange<UInt16>, commands: UInt16) {
        self.frames = frames
        self.messages = messages
        self.commands = commands
    }

    /// Those of this program.
    package static func own(commands: UInt16) -> PeerVersions {
        PeerVersions(frames: 1...2, messages: PeerWire.versionMin...PeerWire.version, commands: commands)
    }

    /// The frames' version from which on bodies go in parts.
    static let framesWithParts: UInt16 = 2

    /// Whether there is a version of everything that both know.
    func overlaps(_ other: PeerVersions) -> Bool {
        frames.overlaps(other.frames) && messages.overlaps(other.messages)
    }
}

extension PeerVersions: CustomStringConvertible {
    package var description: String {
        let lowest = "\(frames.lowerBound).\(messages.lowerBound)"
        let highest = "\(frames.upperBound).\(messages.upperBound)"
        return lowest == highest ? lowest : "\(lowest) to \(highest)"
    }
}

/// The lowest versions stand in the head of a greeting; the highest ones in its offer, little-endian:
///
/// ```
/// u16 frames    u16 messages    u16 commands    what later versions add
/// ```
///
/// Programs of before there were offers send none, and look at none: they know the lowest versions alone.
extension PeerVersions {
    static let offerByteCount = 6

    /// What a greeting without an offer says.
    static func withoutOffer(frames: UInt16, messages: UInt16) -> PeerVersions {
        PeerVersions(frames: frames...frames, messages: messages...messages, commands: 1)
    }

    var offer: [UInt8] {
        [frames.upperBound, messages.upperBound, commands].flatMap { [UInt8($0 & 0xFF), UInt8($0 >> 8)] }
    }

    /// Nil if the offer is malformed.
    init?(lowest: PeerVersions, offer: RawSpan) {
        self = lowest
        guard offer.byteCount > 0 else { return }
        guard offer.byteCount >= PeerVersions.offerByteCount,
            offer.integer(at: 0, UInt16.self) >= lowest.frames.lowerBound,
            offer.integer(at: 2, UInt16.self) >= lowest.messages.lowerBound, offer.integer(at: 4, UInt16.self) > 0
        else { return nil }
        frames = lowest.frames.lowerBound...offer.integer(at: 0, UInt16.self)
        messages = lowest.messages.lowerBound...offer.integer(at: 2, UInt16.self)
        commands = offer.integer(at: 4, UInt16.self)
    }
}
