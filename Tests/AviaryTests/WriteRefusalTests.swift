import Aviary
import TestSupport
import Testing

@Suite("The cause of a refused write")
struct WriteRefusalTests {
    @Test("a store at its size limit does not blame the disk")
    func sizeLimit() async throws {
        try await withScratchDirectory { scratch in
            var options = StoreOptions()
            (options.storeByteCountMax, options.unsafeNoSync) = (1 << 20, true)
            let store = try await MetadataStore.open("\(scratch)/store", options: options)
            let data = [UInt8](repeating: 7, count: 1_000_000)
            let error = await #expect(throws: AviaryError.self) {
                for number in 0..<200 { try await store.create("/\(number)", data) }
            }
            // Closing fails too, because it writes a checkpoint.
            try? await store.close()
            let message = try #require(error?.message)
            #expect(message.contains("checkpoints keep failing") && message.contains("raise the limit"))
            #expect(!message.contains("disk is full"))
        }
    }
}
