internal import CoreTypes
internal import PosixIO
internal import SystemPackage
internal import ZnodeTree

/// Feeds `DeletionBursts`, and carries them across restarts.
final class DeletionWatcher {
    private let directory: DataDirectory
    @safe @exclusivity(unchecked) private var bursts: DeletionBursts?
    private let savedText: String

    private var path: FilePath { directory.path.appending(entry: .deletions) }

    init(_ directory: DataDirectory) {
        self.directory = directory
        let saved = try? directory.fileSystem.readFile(directory.path.appending(entry: .deletions), byteCountMax: 4_096)
        savedText = String(decoding: saved ?? [], as: UTF8.self)
    }

    /// Called at the start, and after each slot. Ephemerals cannot be restored, so they do not count.
    func note(_ tree: borrowing ZnodeTree) {
        let count = tree.nodeCount - min(UInt64(tree.ephemeralCount), tree.nodeCount)
        if bursts == nil { bursts = DeletionBursts(at: tree.appliedSlot, znodeCount: count, text: savedText) }
        bursts?.note(tree.appliedSlot, znodeCount: count, at: tree.lastTime)
    }

    /// See `DeletionBursts.protectedSlot`. Nothing may go before the first `note`.
    func protectedSlot(since time: Int64) -> Slot? {
        guard let bursts else { return Slot.none }
        return bursts.protectedSlot(since: time)
    }

    /// Does not sync, because a tiny tree has a burst with every delete. A failed write is repeated by the next call.
    func save() {
        guard bursts?.hasChanged == true, let text = bursts?.text else { return }
        bursts?.hasChanged = (try? directory.fileSystem.overwrite(path, with: text)) == nil
    }
}
