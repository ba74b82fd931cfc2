import Aviary
import Foundation
import PosixIO
import SystemPackage
import TestSupport
import Testing

/// Invalid arguments are rejected before anything changes, with an error that names them.
@Suite("Bad arguments")
struct BadArgumentTests {
    private func code(_ body: () async throws -> Void) async -> AviaryError? {
        do {
            try await body()
            return nil
        } catch {
            return error as? AviaryError
        }
    }

    @Test("every extreme option value either works or is rejected")
    func options() async throws {
        try await withScratchDirectory { scratch in
            let numbers = [Int.min, -1, 0, 1, 1 << 62, .max]
            let fields: [(String, WritableKeyPath<StoreOptions, Int>, ClosedRange<Int>)] = [
                ("dataByteCountMax", \.dataByteCountMax, 0...16 * 1_048_576 - 4_096),
                ("storeByteCountMax", \.storeByteCountMax, 1_048_576 ... .max),
                ("checkpointByteCount", \.checkpointByteCount, .min ... .max),
                ("checkpointIntervalSeconds", \.checkpointIntervalSeconds, .min ... .max),
                ("snapshotIntervalSeconds", \.snapshotIntervalSeconds, .min ... .max),
                ("snapshotCountKept", \.snapshotCountKept, .min ... .max),
            ]
            for (name, field, range) in fields {
                for number in numbers + [range.lowerBound, range.upperBound] {
                    var options = StoreOptions()
                    options[keyPath: field] = number
                    let error = await code {
                        let store = try await MetadataStore.open("\(scratch)/data", options: options)
                        try await store.create("/a")
                        if options.dataByteCountMax > 0 { try await store.set("/a", [1]) }
                        _ = try await store.snapshot(to: "\(scratch)/snapshot")
                        try await store.delete("/a")
                        try await store.close()
                    }
                    #expect(
                        range.contains(number)
                            ? error == nil : error?.code == .badArguments && error?.message.contains(name) == true,
                        "\(name) = \(number): \(error.map { "\($0)" } ?? "taken")")
                }
            }
        }
    }

    @Test("the largest allowed value can be written, both directly and in a transaction")
    func largest() async throws {
        try await withScratchDirectory { directory in
            var options = StoreOptions()
            options.dataByteCountMax = 16 * 1_048_576 - 4_096
            let store = try await MetadataStore.open(directory, options: options)
            let data = [UInt8](repeating: 7, count: options.dataByteCountMax)
            try await store.create("/large", data)
            try await store.transaction { $0.set("/large", data) }
            let long = "/" + String(repeating: "a", count: 20_000_000)
            let many = [AccessRule](
                repeating: AccessRule(.all, scheme: "world", identity: String(repeating: "x", count: 20_000)),
                count: 1_000)
            for refused in [
                await code { try await store.create(long) }, await code { try await store.setACL("/large", many) },
                await code {
                    try await store.transaction { transaction in
                        transaction.set("/large", data)
                        transaction.set("/large", data)
                    }
                },
            ] {
                #expect(refused?.code == .tooLarge)
                #expect((refused?.message.utf8.count ?? 0) < 1_000)
            }
            #expect(try store.get("/large").stat.version == 1)
            try await store.close()
            let again = try await MetadataStore.open(directory, options: options)
            #expect(try again.get("/large").data == data)
            try await again.close()
        }
    }

    @Test("an untyped error can be matched by its code, and has a localized description")
    func matched() async throws {
        try await withScratchDirectory { directory in
            let store = try await MetadataStore.open(directory)
            do throws(any Error) {
                _ = try store.get("/none")
            } catch AviaryError.Code.noNode {
            } catch {
                #expect(Bool(false), "\(error)")
            }
            let error: any Error = AviaryError(.noNode, "/none: there is no such znode")
            #expect(error.localizedDescription == "/none: there is no such znode")
            try await store.close()
        }
    }

    @Test("an empty path is rejected without creating files")
    func emptyNames() async throws {
        let files = RealFileSystem()
        let before = try files.list(".").sorted()
        var options = StoreOptions()
        options.logDirectory = ""
        let cluster = ClusterConfiguration(replica: 1, of: 3, in: InProcessNetwork())
        for error in [
            await code { _ = try await MetadataStore.open("") },
            await code { _ = try await MetadataStore.open("", cluster: cluster) },
            await code { _ = try await MetadataStore.open("never-made", options: options) },
            await code { try await MetadataStore.restore("", to: "never-made") },
            await code { try await MetadataStore.restore("never-made", to: "") },
        ] { #expect(error?.code == .badArguments && error?.message.contains("empty") == true) }
        #expect(try files.list(".").sorted() == before)
    }

    @Test("the error names an invalid path, mode or TTL")
    func named() async throws {
        try await withScratchDirectory { directory in
            let store = try await MetadataStore.open(directory)
            let calls: [(AviaryError.Code, String, () async throws -> Void)] = [
                (.badArguments, "does not begin with", { try await store.create("a") }),
                (.noNode, "ends in \"/\"", { try await store.create("/a/") }),
                (.noNode, "empty component at byte 3", { try await store.create("/a//b", mode: .ephemeral) }),
                (.badArguments, "\\n", { try await store.create("/a\nb") }),
                (
                    .badArguments, "from 1 to 1099511627775",
                    { try await store.create("/a", mode: .ttl(milliseconds: 0)) }
                ),
                (
                    .badArguments, "-5 ms",
                    { try await store.transaction { $0.create("/a", mode: .ttlSequential(milliseconds: -5)) } }
                ),
                (.badArguments, "the root", { try await store.delete("/") }),
                (.noNode, "does not begin with", { _ = try store.get("a") }),
                (.badArguments, "does not begin with", { _ = try await store.watch("a", .node) }),
                (.badArguments, "empty", { _ = try await store.watch("", .subtree) }),
                (.badArguments, "ends in", { _ = try await store.watch("/a/", .nextChange) }),
                (.badArguments, "65536", { try await store.transaction { for _ in 0...65_536 { $0.check("/") } } }),
            ]
            for (expected, text, call) in calls {
                let error = await code(call)
                #expect(
                    error?.code == expected && error?.message.contains(text) == true,
                    "\(text): \(String(describing: error))")
            }
            // The sequence number completes the name.
            #expect(try await store.create("/", mode: .persistentSequential).path == "/0000000000")
            try await store.transaction { for _ in 0..<65_536 { $0.check("/") } }
            try await store.close()
        }
    }
}
