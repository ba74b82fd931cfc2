import Aviary
import PosixIO
import SystemPackage
import TestSupport
import Testing

/// Tests long-running stores and the ways in which they close.
@Suite("Embedded store life cycle")
struct StoreLifeCycleTests {
    /// Regression test: under load, the driver never ran its timer and the session expired.
    @Test("a session outlives its timeout while its process lives, however busy the store is")
    func busySession() async throws {
        try await withScratchDirectory { directory in
            let store = try await MetadataStore.open(directory)
            let session = try await store.openSession(timeoutMilliseconds: 300)
            try await session.create("/mine", [1])
            try await store.create("/busy")
            let end = ContinuousClock.now + .milliseconds(1_500)
            try await withThrowingTaskGroup(of: Void.self) { group in
                for _ in 0..<8 {
                    group.addTask { while ContinuousClock.now < end { try await store.set("/busy", [2]) } }
                }
                try await group.waitForAll()
            }
            #expect(try store.exists("/mine") != nil)
            // The timer must also run while a single writer drives the engine.
            let lonelyEnd = ContinuousClock.now + .milliseconds(1_000)
            while ContinuousClock.now < lonelyEnd { try await store.set("/busy", [3]) }
            #expect(try store.exists("/mine") != nil)
            try await session.close()
            #expect(try store.exists("/mine") == nil)
            try await store.close()
        }
    }

    @Test("closing completes every pending write, sync and watch, and acknowledged writes survive")
    func closedUnderLoad() async throws {
        try await withScratchDirectory { directory in
            let store = try await MetadataStore.open(directory)
            try await store.create("/w")
            let events = try await store.watch("/w", .subtree)
            async let eventCount = events.reduce(into: 0) { count, _ in count += 1 }
            let made = try await withThrowingTaskGroup(of: [String].self) { group in
                for writer in 0..<16 {
                    group.addTask {
                        var made: [String] = []
                        while true {
                            do {
                                made.append(try await store.create("/w/\(writer)-\(made.count)", [1]).path)
                                try await store.sync()
                            } catch let error as AviaryError {
                                #expect(error.code == .closed)
                                return made
                            }
                        }
                    }
                }
                while try store.get("/w").stat.childCount < 50 { await Task.yield() }
                try await store.close()
                return try await group.reduce(into: []) { $0 += $1 }
            }
            #expect(made.count > 0)
            #expect(try await eventCount >= made.count)
            await #expect(throws: AviaryError.self) { try await store.close() }
            let again = try await MetadataStore.open(directory)
            for path in made { #expect(try again.exists(path) != nil, "\(path)") }
            #expect(try await again.status().notices == [])
            try await again.close()
        }
    }

    @Test("a released store closes, keeps its writes, and can be reopened immediately")
    func dropped() async throws {
        try await withScratchDirectory { directory in
            for life in 0..<5 {
                let store = try await MetadataStore.open(directory)
                #expect(try store.children(of: "/").names.filter { $0.hasPrefix("life") }.count == life)
                try await store.create("/life-\(life)")
                try await store.create("/ephemeral", mode: .ephemeral)
            }
            let last = try await MetadataStore.open(directory)
            do throws(AviaryError) {
                _ = try await MetadataStore.open(directory)
                Issue.record("a directory was opened twice")
            } catch {
                #expect(error.code == .directoryInUse && error.message.contains("by this process"))
            }
            try await last.close()
        }
    }

    @Test("a watch retains its store, is counted, and ends when it or its task is cancelled or it is released")
    func watchEnds() async throws {
        try await withScratchDirectory { directory in
            let events = try await MetadataStore.open(directory).watch("/", .subtree)
            await #expect(throws: AviaryError.self) { try await MetadataStore.open(directory) }
            events.cancel()
            for try await event in events { Issue.record("\(event)") }
            withExtendedLifetime(events) {}
        }
        try await withScratchDirectory { directory in
            let store = try await MetadataStore.open(directory)
            let events = try await store.watch("/a", .node)
            #expect(try await store.status().watchCount == 1)
            let reader = Task { for try await _ in try await store.watch("/b", .node) {} }
            while try await store.status().watchCount < 2 { await Task.yield() }
            reader.cancel()
            try await reader.value
            let writer = Task { while !Task.isCancelled { _ = try? await store.set("/a", [1]) } }
            try await store.create("/a")
            for try await event in try await store.watch("/a", .node) {
                #expect(event.kind != .childrenChanged)
                break
            }
            writer.cancel()
            await writer.value
            while try await store.status().watchCount > 1 { await Task.yield() }
            events.cancel()
            while try await store.status().watchCount > 0 { await Task.yield() }
            try await store.close()
        }
    }

    @Test("a missing store file is rebuilt, with a notice")
    func missingFile() async throws {
        try await withScratchDirectory { directory in
            let store = try await MetadataStore.open(directory)
            #expect(try await store.status().notices == [])
            for number in 0..<100 { try await store.create("/\(number)") }
            try await store.close()
            try RealFileSystem().removeAll(FilePath("\(directory)/store/znodes"))
            let again = try await MetadataStore.open(directory)
            #expect(try again.get("/").stat.childCount == 101)
            let notices = try await again.status().notices
            #expect(notices.count == 1 && notices[0].contains("\(directory)/store") && notices[0].contains("missing"))
            try await again.close()
            let third = try await MetadataStore.open(directory)
            #expect(try await third.status().notices == [])
            try await third.close()
        }
    }
}
