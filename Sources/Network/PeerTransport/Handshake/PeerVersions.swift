internal import CoreTypes
internal import PeerWire

/// The protocol and command versions that a binary supports.
///
/// Two servers use the highest versions that both support, which allows rolling upgrades.
package struct PeerVersions: Hashable, Sendable {
    /// The supported versions of the handshake and the framing.
    package var frames: ClosedRange<UInt16>
    /// The versions of the message format; see `PeerWire.version`.
    package var messages: ClosedRange<UInt16>
    /// The highest version of the state machine that the binary can execute. The engines decide which version is
    /// active.
    package var commands: UInt16

    package init(frames: ClosedRange<UInt16>, messages: ClosedRange<UInt16>, commands: UInt16) {
        self.frames = frames
        self.messages = messages
        self.commands = commands
    }

    /// From this framing version on, a connection with a shared secret is encrypted.
    static let encryptingFrames: UInt16 = 3
    /// The command version of release 0.6, the last one that may connect with a secret and without encryption.
    static let plainCommandsMax: UInt16 = 6

    var canEncrypt: Bool { frames.upperBound >= Self.encryptingFrames }

    /// The versions that this binary supports.
    package static func own(commands: UInt16) -> PeerVersions {
        PeerVersions(frames: 2...encryptingFrames, messages: PeerWire.version...PeerWire.version, commands: commands)
    }

    /// Whether the two have both a framing version and a message version in common.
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

/// A handshake greeting holds the lowest supported versions in its header. The highest are in a field called the offer,
/// little-endian:
///
/// ```
/// u16 frames    u16 messages    u16 commands    fields of later versions
/// ```
///
/// A peer that sends no offer supports only the versions in its header.
extension PeerVersions {
    static let offerByteCount = 6

    /// The versions of a peer whose greeting has no offer (the field with the highest versions). It supports only those
    /// in the greeting's header.
    static func withoutOffer(frames: UInt16, messages: UInt16) -> PeerVersions {
        PeerVersions(frames: frames...frames, messages: messages...messages, commands: 1)
    }

    var offer: [UInt8] {
        [frames.upperBound, messages.upperBound, commands].flatMap { [UInt8($0 & 0xFF), UInt8($0 >> 8)] }
    }

    /// Combines the lowest versions, from a greeting's header, with the highest ones from its `offer` field. Returns
    /// nil if that field is malformed.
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
