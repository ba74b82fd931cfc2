import Aviary
import TestSupport
import Testing

@Suite("StoppedStore")
struct StoppedStoreTests {
    @Test("a stopped store can be read, and still opens afterwards")
    func look() async throws {
        try await withScratchDirectory { directory in
            let store = try await MetadataStore.open(directory)
            try await store.create("/a", [1], access: [.readable])
            try await store.create("/a/b", [2, 3])
            #expect(throws: AviaryError.self) { try StoppedStore(directory) }
            let zxid = try store.exists("/a/b")?.createdZxid
            try await store.close()

            var stopped: StoppedStore? = try StoppedStore(directory)
            #expect(try stopped?.get("/a/b").data == [2, 3])
            #expect(stopped?.lastZxid == zxid)
            #expect(try stopped?.acl(of: "/a") == [.readable])
            #expect(try stopped?.exists("/c") == false)
            var found: [String] = []
            try stopped?.forEach(from: "/a") { path, stat in
                found.append("\(path) \(stat.childCount)")
                return true
            }
            #expect(found == ["/a 1", "/a/b 0"])
            stopped = nil

            let again = try await MetadataStore.open(directory)
            try await again.set("/a/b", [4])
            try await again.close()
        }
    }
}
