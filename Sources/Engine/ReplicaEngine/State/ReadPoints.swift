internal import CoreTypes
internal import ZnodeTree

/// The commands of this replica's connections that follow a waiting read or barrier. A step of the apply ends before each, so
/// that the read sees the earlier writes of its connection and no later one, wherever the leader has placed them.
final class ReadPoints {
    struct Command: Hashable {
        var attachment: AttachmentID
        var sequence: UInt64
    }

    /// Those that have no result yet. A command that was rejected as a gap appears in a later slot again.
    @safe @exclusivity(unchecked) private var awaited: Set<Command> = []
    /// Those that the current slot has yet to reach, last first.
    @safe @exclusivity(unchecked) private var ahead: [(index: Int32, command: Command)] = []

    var isEmpty: Bool { awaited.isEmpty }
    var countInSlot: Int { ahead.count }
    /// The index of the command before which the next step must end.
    var nextIndex: Int32 { ahead.last?.index ?? .max }

    func add(_ command: Command) { awaited.insert(command) }

    func remove(_ command: Command) { awaited.remove(command) }

    func removeAll() { (awaited, ahead) = ([], []) }

    /// Called before the first step of a slot.
    func find(in proposal: RawSpan, of replica: ReplicaID) {
        if !ahead.isEmpty { ahead.removeAll() }
        guard !awaited.isEmpty, var reader = try? CommandReader(proposal) else { return }
        var index: Int32 = 0
        while let header = try? reader.next()?.header {
            let command = Command(attachment: header.attachment, sequence: header.sequence)
            if header.attachment.replica == replica, awaited.contains(command) { ahead.append((index, command)) }
            index += 1
        }
        ahead.reverse()
    }

    /// Returns the command with this index in the slot, if it is a read point that was not reached before.
    func reach(_ index: Int32) -> Command? { nextIndex == index ? ahead.removeLast().command : nil }
}
