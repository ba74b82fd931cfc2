internal import DirectoryTools
internal import PosixIO
internal import ReplicaEngine

extension MetadataStore {
    /// Restores a snapshot file into a new data directory, which `open` can use as a standalone store or as a replica
    /// of a new cluster.
    ///
    /// The whole snapshot is verified first. The directory must be empty or absent. If the call is interrupted, the
    /// directory cannot be opened until the same call is repeated.
    ///
    /// The result is a new cluster: sessions and their ephemeral znodes are removed, and zxids start above those of the
    /// old cluster. To recover a cluster that lost all its data, restore the same file for every member and then open
    /// them all.
    ///
    /// - Throws: `AviaryError`: `badArguments`; `damaged` or `newerVersion` for an unusable snapshot;
    ///   `directoryNotUsable` if the snapshot cannot be read or the directory is not empty; `directoryInUse`;
    ///   `diskFull`.
    public static func restore(
        _ snapshot: String, to directory: String, options: StoreOptions = StoreOptions()
    ) async throws(AviaryError) {
        for name in [snapshot, directory, options.logDirectory] where name?.isEmpty == true {
            throw AviaryError(.badArguments, "the snapshot path and the directory paths must not be empty")
        }
        try await onThread { () throws(EngineError) in
            let restore = DirectoryRestore(
                snapshot: snapshot, to: directory, logDirectory: options.logDirectory, onProgress: { _ in })
            _ = try restore.run(try restore.check())
        }
    }

    /// Runs blocking disk work on a dedicated thread, with no timeout.
    static func onThread<Value: Sendable>(
        named name: String = "aviary-restore", _ body: @escaping @Sendable () throws(EngineError) -> Value
    ) async throws(AviaryError) -> Value {
        let result = await withUnsafeContinuation { (done: UnsafeContinuation<Result<Value, EngineError>, Never>) in
            DedicatedThread(name: name) { done.resume(returning: Result(catching: body)) }.detach()
        }
        return try result.mapError { AviaryError($0) }.get()
    }
}
