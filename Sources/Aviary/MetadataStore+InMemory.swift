extension MetadataStore {
    /// Opens an empty standalone store that keeps its data in memory, for an application's tests.
    ///
    /// The store runs the same engine as a durable one, on a private directory in `/dev/shm`, without syncs. Closing or
    /// releasing the store frees the memory. If the process ends first, the next call of this function does.
    ///
    /// - Throws: the errors of `open`; `badArguments` if the options specify a log directory or an archive.
    public static func inMemory(options: StoreOptions = StoreOptions()) async throws(AviaryError) -> MetadataStore {
        guard options.logDirectory == nil, options.archiveDirectory == nil else {
            throw AviaryError(
                .badArguments, "an in-memory store uses no disk; leave logDirectory and archiveDirectory nil")
        }
        let directory = try MemoryDirectory()
        var options = options
        (options.unsafeNoSync, options.memoryDirectory) = (true, directory)
        return try await open(directory.dataPath, options: options)
    }
}
