import Aviary
import PosixIO
import SystemPackage
import TestSupport
import Testing

@Suite("Backup and restore")
struct BackupTests {
    @Test("a store restored from a snapshot has its data but not its old sessions")
    func restored() async throws {
        try await withScratchDirectory { scratch in
            let (old, new, backup) = (scratch + "/old", scratch + "/new", scratch + "/backup")
            var store = try await MetadataStore.open(old)
            try await store.create("/kept", [1])
            try await store.create("/mine", mode: .ephemeral)
            let taken = try await store.snapshot(to: backup)
            let last = try await store.create("/later").stat.createdZxid
            try await store.close()
            try await MetadataStore.restore(backup, to: new)
            store = try await MetadataStore.open(new)
            #expect(try store.get("/kept").data == [1])
            #expect(try store.exists("/mine") == nil && store.exists("/later") == nil)
            let first = try await store.create("/first").stat.createdZxid
            #expect(first > last && last > taken.zxid)
            try await store.close()
            await #expect(throws: AviaryError.self) { try await MetadataStore.restore(backup, to: new) }
        }
    }

    @Test("a snapshot can use a relative path, and replaces an older snapshot but no other file")
    func target() async throws {
        try await withScratchDirectory { scratch in
            let store = try await MetadataStore.open(scratch + "/data")
            let fileSystem = RealFileSystem()
            let name = "snapshot-of-a-test-\(MonotonicClock.nanoseconds)"
            defer { try? fileSystem.remove(FilePath(name)) }
            for _ in 0..<2 { #expect(try await store.snapshot(to: name).byteCount > 0) }
            for taken in ["/letter", "/backup.new"] {
                let file = try fileSystem.open(FilePath(scratch + taken), [.write, .create])
                let text = Array("dear reader".utf8)
                try file.write(text.span.bytes, at: 0)
            }
            for path in ["/letter", "/backup", "/data"] {
                await #expect(throws: AviaryError.self, "\(path)") { try await store.snapshot(to: scratch + path) }
            }
            #expect(
                try fileSystem.readFile(FilePath(scratch + "/letter"), byteCountMax: 100) == Array("dear reader".utf8))
            try await store.close()
        }
    }
}
