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

    /// Imports the files of Apache ZooKeeper 3.4 to 3.9 into a new data directory, which `open` or a server can use.
    /// Stop ZooKeeper first.
    ///
    /// Data, ACLs, Stats, zxids and sessions are preserved. The directory must be empty or absent.
    ///
    /// - Parameters:
    ///   - dataDirectory: ZooKeeper's `dataDir`.
    ///   - transactionLogDirectory: ZooKeeper's `dataLogDir`, if it is set.
    ///   - directory: the data directory to create.
    ///   - options: supplies `logDirectory`. The other options are ignored.
    ///   - scratchDirectory: temporary space for decompressing a compressed snapshot.
    /// - Throws: `AviaryError`: `damaged` if the files are corrupt or the imported tree does not match ZooKeeper's
    ///   digest; `directoryNotUsable`; `directoryInUse`; `diskFull`.
    public static func importZooKeeper(
        _ dataDirectory: String, transactionLogDirectory: String? = nil, to directory: String,
        options: StoreOptions = StoreOptions(), scratchDirectory: String = "/tmp"
    ) async throws(AviaryError) {
        for name in [dataDirectory, directory] where name.isEmpty {
            throw AviaryError(.badArguments, "the directory paths must not be empty")
        }
        try await onThread { () throws(EngineError) in
            let source = ZooKeeperImport(
                from: dataDirectory, logSource: transactionLogDirectory, scratch: scratchDirectory)
            let report = try source.run(into: NewDirectory(directory, logDirectory: options.logDirectory)) { _ in }
            guard report.digest != .differs else {
                throw EngineError(
                    .damaged, "\(dataDirectory): the imported znodes do not match the digest that ZooKeeper recorded")
            }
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
