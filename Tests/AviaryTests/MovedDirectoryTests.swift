import Aviary
import Foundation
import Testing

struct MovedDirectoryTests {
    @Test("a store whose directory was moved stops, and leaves its successor alone", .timeLimit(.minutes(15)))
    func successor() async throws {
        let folder = FileManager.default.temporaryDirectory.appending(path: "aviary-moved-\(UUID())").path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: false)
        let old = try await MetadataStore.open(folder + "/data")
        try await old.put("/owner", "old")
        try FileManager.default.moveItem(atPath: folder + "/data", toPath: folder + "/moved")
        let new = try await MetadataStore.open(folder + "/data")
        try await new.put("/owner", "new")
        let error = await #expect(throws: AviaryError.self) {
            while !Task.isCancelled { try await old.put("/owner", "old") }
        }
        #expect("\(String(describing: error))".contains("no longer in place"))
        try? await old.close()
        try await new.close()
        for (name, owner) in [("/data", "new"), ("/moved", "old")] {
            let store = try await MetadataStore.open(folder + name)
            #expect(try store.get("/owner").text == owner)
            try await store.close()
        }
    }
}
