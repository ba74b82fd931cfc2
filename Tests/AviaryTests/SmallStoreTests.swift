import Aviary
import Foundation
import TestSupport
import Testing

struct SmallStoreTests {
    private func names(in directory: String) throws -> [String] {
        try FileManager.default.subpathsOfDirectory(atPath: directory)
    }

    private func byteCount(of directory: String) throws -> Int {
        try names(in: directory).reduce(0) {
            try $0 + (FileManager.default.attributesOfItem(atPath: "\(directory)/\($1)")[.size] as? Int ?? 0)
        }
    }

    /// Writes 16 MiB of log. Snapshots are taken on the way, because those of a loaded machine could lag.
    private func setOneValue(in directory: String, options: StoreOptions) async throws {
        let store = try await MetadataStore.open(directory + "/data", options: options)
        for number in 0..<4_000 {
            try await store.put("/value", "\(number)")
            if number % 400 == 399 { _ = try await store.snapshot(to: "\(directory)/backup-\(number)") }
        }
        try await store.close()
    }

    @Test("a backup right after a burst leaves the burst restorable")
    func backupAfterBurst() async throws {
        try await withScratchDirectory { directory in
            let store = try await MetadataStore.open(directory + "/data")
            try await store.put("/value", [UInt8](repeating: 1, count: 400_000))
            for _ in 0..<2 { try await store.put("/value", [UInt8](repeating: 2, count: 400_000)) }
            _ = try await store.snapshot(to: directory + "/backup")
            let checkpoints = try await store.status().checkpointCount
            for number in 0..<20 {
                try await store.put("/value", "\(number)")
                if number == 10 { _ = try await store.snapshot(to: directory + "/later") }
            }
            #expect(try await store.status().checkpointCount > checkpoints)
            try await store.close()
            #expect(
                try names(in: directory + "/data/log").contains {
                    $0.hasPrefix("log-") && Int($0.dropFirst(4), radix: 16) == 1
                })
        }
    }

    @Test("one value that is set 20,000 times stays restorable in 8 MiB", .timeLimit(.minutes(10)))
    func packedHistory() async throws {
        try await withScratchDirectory { directory in
            let store = try await MetadataStore.open(directory + "/data")
            var zxids: [Int64] = []
            for number in 0..<20_000 {
                try await store.put("/value", "\(number)")
                if number % 5_000 == 0 { zxids.append(try store.openView().zxid) }
            }
            // Snapshots and packing can lag on a loaded machine.
            _ = try await store.snapshot(to: directory + "/backup")
            while try names(in: directory + "/data/log").count(where: { $0.hasPrefix("log-") && !$0.contains(".") }) > 4
            {
                _ = try await store.status()
            }
            try await store.close()
            #expect(try byteCount(of: directory + "/data") < 8 << 20)
            for (place, zxid) in zxids.enumerated() {
                let past = try await StoreHistory(directory + "/data").openView(at: .zxid(zxid))
                #expect(try await past.get("/value").text == "\(place * 5_000)")
            }
        }
    }

    @Test("the files of a small store stay small, and rebuild its tree", arguments: [false, true])
    func size(hasWindow: Bool) async throws {
        try await withScratchDirectory { directory in
            var options = StoreOptions()
            if !hasWindow { options.recoveryWindowSeconds = 0 }
            try await setOneValue(in: directory, options: options)
            let byteCount = try byteCount(of: directory + "/data")
            #expect(byteCount < 8 << 20, "\(byteCount) bytes")
            try FileManager.default.removeItem(atPath: directory + "/data/store")
            let rebuilt = try await MetadataStore.open(directory + "/data", options: options)
            #expect(try rebuilt.get("/value").text == "3999")
            try await rebuilt.close()
        }
    }
}
