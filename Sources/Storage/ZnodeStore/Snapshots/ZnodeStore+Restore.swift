package import CoreTypes
internal import LMDB
internal import PosixIO
package import SnapshotFile
package import SystemPackage

extension ZnodeStore {
    /// Builds a new store file from a snapshot, and then replaces the directory's old file with it.
    ///
    /// The store is complete and durable on return. A crash or an error before the last step leaves the old store
    /// unchanged.
    ///
    /// - Parameters:
    ///   - keepsOld: whether to set the old file aside instead of replacing it, once the new one is complete.
    ///   - afterStep: called every few megabytes with the bytes loaded; may block. Returning false cancels the restore.
    /// - Returns: `aside` is the new path of the old file, if it was kept.
    /// - Throws: `.inUse` while the store is open; `.damagedSnapshot` if the rows are not a complete, consistent state.
    @discardableResult
    package static func restore(
        in directory: FilePath, from reader: SnapshotReader, keepsOld: Bool = false,
        afterStep: ((_ byteCount: Int) -> Bool)? = nil
    ) throws(StoreError) -> (slot: Slot, nodeCount: UInt64, aside: FilePath?) {
        try checkNotOpen(directory, "restore")
        let preparation = try StorePreparation(in: directory, from: reader)
        // An unfinished file may have filled the disk.
        defer { try? preparation.discard() }
        while true {
            let byteCount = try preparation.step()
            guard let (slot, _, nodeCount) = preparation.result else {
                if afterStep?(byteCount) == false { throw StoreError(.cancelled, reader.path.string, "restore") }
                continue
            }
            let aside = keepsOld ? try setAside(in: directory) : nil
            try switchToPrepared(in: directory)
            return (slot, nodeCount, aside)
        }
    }

    /// Replaces a store that is not open with an empty one. An error leaves the old store in place.
    ///
    /// - Returns: the old file's new path; nil if there was no file.
    package static func reset(in directory: FilePath) throws(StoreError) -> FilePath? {
        try StoreBuilder.removeTemporary(in: directory)
        defer { try? StoreBuilder.removeTemporary(in: directory) }
        _ = try StoreBuilder.create(StoreFiles.temporary(in: directory))
        let aside = try setAside(in: directory)
        try switchToPrepared(in: directory)
        return aside
    }

    /// Renames the file of a complete `StorePreparation` to the store's data file. Durable on return.
    ///
    /// - Throws: `.inUse` while the store is open.
    package static func switchToPrepared(in directory: FilePath) throws(StoreError) {
        try checkNotOpen(directory, "restore")
        try StoreBuilder.renameIntoPlace(in: directory)
    }

    /// Moves a closed store into a directory that has none, even on another file system. Durable on return.
    package static func move(from source: FilePath, to directory: FilePath) throws(StoreError) {
        try checkNotOpen(source, "move")
        let (fileSystem, data) = (RealFileSystem(), StoreFiles.data(in: directory))
        do throws(FileError) {
            try fileSystem.rename(StoreFiles.data(in: source), to: data)
        } catch {
            guard error.errno == .improperLink else { throw StoreError(error) }
            var options = ZnodeStoreOptions()
            options.isReadOnly = true
            try open(source, options: options).copy(to: directory) { _ in true }
        }
        try StoreError.ofFiles { () throws(FileError) in
            try fileSystem.open(data, .write).syncAll()
            try fileSystem.syncDirectory(directory)
        }
    }

    static func checkNotOpen(_ directory: FilePath, _ purpose: String) throws(StoreError) {
        let data = StoreFiles.data(in: directory)
        let isOpen = try StoreError.ofLMDB { () throws(LMDBError) in try Environment.isOpen(data.string) }
        guard !isOpen else { throw StoreError(.inUse, data.string, purpose) }
    }

    /// Renames the data file of a store that is not open, so that a new one can take its place.
    ///
    /// - Returns: the file's new path; nil if there was no file.
    package static func setAside(in directory: FilePath) throws(StoreError) -> FilePath? {
        let fileSystem = RealFileSystem()
        let data = StoreFiles.data(in: directory)
        return try StoreError.ofFiles { () throws(FileError) in
            guard try fileSystem.exists(data) else { return nil }
            var number = 1
            while try fileSystem.exists(StoreFiles.damaged(in: directory, number: number)) { number += 1 }
            let aside = StoreFiles.damaged(in: directory, number: number)
            try fileSystem.rename(data, to: aside)
            try fileSystem.syncDirectory(directory)
            return aside
        }
    }
}
