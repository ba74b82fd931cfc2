package import CoreTypes
package import PosixIO
package import SystemPackage

extension ReplicaEngine {
    /// Opens a data directory and replays its log. A standalone engine is the leader when this returns.
    ///
    /// - Parameters:
    ///   - path: the data directory, which is created if it is missing.
    ///   - openStore: opens the directory's store.
    ///   - closedStore: surveys the store, and rebuilds it if it is corrupt or missing.
    ///   - observer: also sees the slots that are replayed.
    ///   - wake: called by the engine's other threads when the driver should call `processCompletions`. It must not
    ///     block.
    /// - Throws: `EngineError`. After an error, nothing is left open.
    package static func open(
        _ path: FilePath, options: EngineOptions, fileSystem: any FileSystem = RealFileSystem(),
        openStore: @escaping (DataDirectory) throws(EngineError) -> any EngineStore,
        closedStore: any ClosedStore, observer: (any ApplyObserver)? = nil,
        wallClock: @escaping @Sendable () -> WallClockTime = { WallClock.now }, wake: @escaping @Sendable () -> Void
    ) throws(EngineError) -> ReplicaEngine {
        try EngineOpening(
            path: path, options: options, fileSystem: fileSystem, openStore: openStore, closedStore: closedStore,
            observer: observer, wallClock: wallClock, wake: wake
        ).open()
    }

    /// Opens a directory on the real file system, with an LMDB store.
    ///
    /// - Parameter onProgress: called by the engine's other threads when the driver should call `processCompletions`.
    package static func open(
        directory: String, options: EngineOptions, onProgress: @escaping @Sendable () -> Void
    ) throws(EngineError) -> ReplicaEngine {
        try open(
            FilePath(directory), options: options,
            openStore: { directory throws(EngineError) in
                try DiskStore(
                    directory, byteCountMax: options.storeByteCountMax, runByteCountMax: options.runByteCountMax)
            },
            closedStore: ClosedDiskStore(), wake: onProgress)
    }
}
