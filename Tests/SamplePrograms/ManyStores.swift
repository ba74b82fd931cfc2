import Aviary
import Glibc

/// Opens in-memory stores as parallel tests do, and then with ever fewer free file descriptors.
struct ManyStores {
    let journal: Journal

    func run(count: Int) async throws {
        var limit = rlimit()
        let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        getrlimit(resource, &limit)
        limit.rlim_cur = limit.rlim_max
        setrlimit(resource, &limit)
        var stores: [MetadataStore] = []
        for _ in 0..<count { stores.append(try await MetadataStore.inMemory()) }
        for store in stores { try await store.close() }
        journal.write("opened \(stores.count)")

        limit.rlim_cur = 256
        setrlimit(resource, &limit)
        for freeCount in 0..<24 {
            var taken = Array(AnyIterator { [dup(STDERR_FILENO)].first { $0 >= 0 } })
            for _ in 0..<freeCount { close(taken.removeLast()) }
            do throws(AviaryError) {
                try await MetadataStore.inMemory().close()
            } catch {
                journal.write("refused \(error.code) \(error.message)")
            }
            for descriptor in taken { close(descriptor) }
        }
    }
}
