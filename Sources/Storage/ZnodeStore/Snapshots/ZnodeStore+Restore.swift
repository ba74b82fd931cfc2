package import CoreTypes
package import PosixIO
package import SnapshotFile
package import SystemPackage

extension ZnodeStore {
    /// Builds a new store from a snapshot, and then replaces the directory's store, which must not be open.
    ///
    /// The store is complete and durable on return. A crash or an error before the last step leaves the old store
    /// unchanged.
    ///
    /// - Parameters:
    ///   - keepsOld: whether to set the old store aside instead of replacing it, once the new one is complete.
    ///   - afterStep: called every few megabytes with the bytes loaded; may block. Returning false cancels the restore.
    /// - Returns: `aside` is the new path of the old store, if it was kept.
    /// - Throws: `.damagedSnapshot` if the rows are not a complete, consistent state.
    @discardableResult
    package static func restore(
        in directory: FilePath, fileSystem: any FileSystem = RealFileSystem(), from reader: SnapshotReader,
        keepsOld: Bool = false,
        afterStep: ((_ byteCount: Int) -> Bool)? = nil
    ) throws(StoreError) -> (slot: Slot, nodeCount: UInt64, aside: FilePath?) {
        let preparation = try StorePreparation(in: directory, fileSystem: fileSystem, from: reader)
        // An unfinished store may have filled the disk.
        defer { try? preparation.discard() }
        while true {
            let byteCount = try preparation.step()
            guard let (slot, _, nodeCount) = preparation.result else {
                if afterStep?(byteCount) == false { throw StoreError(.cancelled, reader.path.string, "restore") }
                continue
            }
            let store = StoreDirectory(directory, fileSystem: fileSystem)
            let aside = keepsOld ? try store.setAside() : nil
            try store.switchToPrepared()
            return (slot, nodeCount, aside)
        }
    }

    /// Replaces a store that is not open with an empty one. An error leaves the old store in place.
    ///
    /// - Returns: the old store's new path; nil if there was none.
    package static func reset(in path: FilePath, fileSystem: any FileSystem = RealFileSystem()) throws(StoreError)
        -> FilePath?
    {
        let directory = StoreDirectory(path, fileSystem: fileSystem)
        defer { try? directory.remove(directory.prepared.path) }
        try StoreBuilder(in: directory).finish()
        let aside = try directory.setAside()
        try directory.switchToPrepared()
        return aside
    }

    /// Moves closed tables into a directory that has none, even on another file system. Durable on return.
    package static func move(from source: FilePath, to directory: FilePath) throws(StoreError) {
        do throws(FileError) {
            try RealFileSystem().rename(StoreDirectory(source).current.path, to: StoreDirectory(directory).current.path)
            try RealFileSystem().syncDirectory(directory)
        } catch {
            guard error.errno == .improperLink else { throw StoreError(error) }
            var options = ZnodeStoreOptions()
            options.isReadOnly = true
            options.residentByteCountMax = 64 * 1_048_576
            try open(source, options: options).copy(to: directory) { _ in true }
        }
    }
}
