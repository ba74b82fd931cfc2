package import CoreTypes
package import PosixIO
package import SystemPackage

/// A replica's snapshot directory. Names snapshots by slot, and lists, verifies and removes them.
///
/// A name is `snapshot-` plus the slot in 20 decimal digits, so names sort by slot. Other files are ignored. Used by
/// one thread.
package struct SnapshotDirectory: Sendable {
    package let path: FilePath
    package let fileSystem: any FileSystem
    private static let prefix = "snapshot-"
    private static let digitCount = 20

    package init(_ path: FilePath, fileSystem: any FileSystem) {
        self.path = path
        self.fileSystem = fileSystem
    }

    /// The path of a slot's snapshot.
    package func path(of slot: Slot) -> FilePath {
        path.appending(Self.prefix + slot.rawValue.digits(Self.digitCount))
    }

    /// The path of a slot's snapshot while it is being written.
    package func temporaryPath(of slot: Slot) -> FilePath { SnapshotWriter.temporaryPath(of: path(of: slot)) }

    /// The slots of all finished snapshots, newest first. Does not read the files.
    package func slots() throws(SnapshotError) -> [Slot] {
        try names().compactMap(Self.slot).sorted(by: >)
    }

    /// Verifies a slot's snapshot by reading all of it.
    ///
    /// - Parameter afterBlock: called with the size of each block; may block. Returning false cancels the verification.
    package func verify(_ slot: Slot, afterBlock: ((_ byteCount: Int) -> Bool)? = nil) throws(SnapshotError) {
        let reader = try SnapshotReader(path(of: slot), fileSystem: fileSystem)
        guard reader.header.slot == slot else {
            throw SnapshotError(.damaged, path(of: slot), offset: 48, field: "slot (differs from the file name)")
        }
        try reader.verify(afterBlock: afterBlock)
    }

    /// Removes those of these snapshots that exist, in order. Durable on return.
    package func remove(_ slots: [Slot]) throws(SnapshotError) {
        do throws(FileError) {
            for file in slots.map(path(of:)) where try fileSystem.exists(file) { try fileSystem.removeGradually(file) }
            if !slots.isEmpty { try fileSystem.syncDirectory(path) }
        } catch {
            throw SnapshotError(error)
        }
    }

    /// Removes the temporary files that an earlier process left. No snapshot may be in progress.
    package func removeTemporaries() throws(SnapshotError) {
        for name in try names() where name.hasSuffix(SnapshotWriter.temporarySuffix) {
            guard Self.slot(of: String(name.dropLast(SnapshotWriter.temporarySuffix.count))) != nil else { continue }
            do throws(FileError) { try fileSystem.remove(path.appending(name)) } catch { throw SnapshotError(error) }
        }
    }

    private static func slot(of name: String) -> Slot? {
        guard name.hasPrefix(prefix), name.utf8.count == prefix.utf8.count + digitCount else { return nil }
        let digits = name.dropFirst(prefix.count)
        guard digits.utf8.allSatisfy({ (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }) else { return nil }
        return UInt64(digits).map { Slot(rawValue: $0) }
    }

    private func names() throws(SnapshotError) -> [String] {
        do throws(FileError) { return try fileSystem.list(path) } catch { throw SnapshotError(error) }
    }
}
