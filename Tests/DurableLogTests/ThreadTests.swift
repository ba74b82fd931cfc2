import CoreTypes
import PosixIO
import Synchronization
import SystemPackage
import TestDoubles
import TestSupport
import Testing

@testable import DurableLog

@Suite("The log with threads of its own")
struct ThreadTests {
    private func options(_ mode: SyncMode? = nil) -> LogOptions {
        var options = LogOptions()
        options.segmentByteCount = 262_144
        options.syncMode = mode
        options.markDelayMilliseconds = 1
        return options
    }

    private func open(
        _ directory: ScratchDirectory, _ options: LogOptions, _ wake: WakeSignal = WakeSignal()
    ) throws -> (DurableLog, RecoveredLog) {
        try DurableLog.open(
            fileSystem: directory.fileSystem, directory: directory.path, options: options,
            firstSlotNeeded: Slot(rawValue: 1), onProgress: { wake.signal() })
    }

    @Test(
        "appended records become durable, wake the driver, and survive reopening",
        arguments: [nil, .direct, .dataSync, .syncCall, .unsafeNoSync] as [SyncMode?])
    func writes(mode: SyncMode?) throws {
        let directory = try ScratchDirectory("threads")
        let wake = WakeSignal()
        let (log, _) = try open(directory, options(mode), wake)
        var last = LogSequence.none
        for slot in 1...600 as ClosedRange<UInt64> {
            last = try log.accept(slot)
            if slot % 5 == 0 { log.submit() }
            if slot % 100 == 0 { while log.durableSequence < last { wake.wait() } }
        }
        log.submit()
        while log.durableSequence < last, log.failure == nil { wake.wait() }
        #expect(log.failure == nil)
        let status = log.status
        #expect(status.recordCount == 600)
        #expect(status.groupCount < 600)
        #expect(status.syncTime.count > 0)
        #expect(mode == nil || status.syncMode == mode)
        log.close()
        let (again, recovered) = try open(directory, options(mode))
        #expect(recovered.report.wasCleanStop)
        #expect(recovered.accepted.count == 600)
        for slot in 1...600 as ClosedRange<UInt64> { #expect(try again.bytes(slot)?.bytes == payload(slot)) }
        again.close()
    }

    @Test("files are private")
    func permissions() throws {
        let directory = try ScratchDirectory("private")
        let (log, _) = try open(directory, options())
        log.close()
        // A file that others may read would show in the mode bits of its status.
        for name in try directory.fileSystem.list(directory.path) {
            let mode = try Stat(directory.path.appending(name)).permissions
            #expect(mode == [.ownerRead, .ownerWrite], "\(name)")
        }
    }

    @Test("readers on other threads see durable and pending slots while the log is written")
    func concurrentReaders() throws {
        let directory = try ScratchDirectory("readers")
        let wake = WakeSignal()
        let (log, _) = try open(directory, options(), wake)
        let written = Atomic<UInt64>(0)
        let wrong = Atomic<Int>(0)
        let readers = (0..<2).map { number in
            DedicatedThread(name: "reader \(number)") {
                let reader = log.makeReader()
                let builder = ByteBuilder()
                var random = SplitMix64(seed: UInt64(number))
                while written.load(ordering: .acquiring) < 800 {
                    let last = written.load(ordering: .acquiring)
                    guard last > 0 else { continue }
                    let slot = random.next() % last + 1
                    builder.removeAll()
                    let entry = try? reader.read(Slot(rawValue: slot), into: builder)
                    if entry?.state != .whole || [UInt8](copying: builder.bytes) != payload(slot) {
                        wrong.add(1, ordering: .relaxed)
                    }
                }
            }
        }
        for slot in 1...800 as ClosedRange<UInt64> {
            try log.accept(slot)
            log.submit()
            written.store(slot, ordering: .releasing)
        }
        for reader in readers { reader.join() }
        log.close()
        #expect(wrong.load(ordering: .relaxed) == 0)
    }

    @Test("a disk failure stops the log and wakes the driver, and closing does not hang")
    func failure() throws {
        let fileSystem = MemoryFileSystem()
        try fileSystem.createDirectory("/log")
        let wake = WakeSignal()
        var options = options(.syncCall)
        options.randomSeed = 3
        let (log, _) = try DurableLog.open(
            fileSystem: fileSystem, directory: "/log", options: options, firstSlotNeeded: Slot(rawValue: 1),
            onProgress: { wake.signal() })
        fileSystem.inject(FaultInjection(.write, errno: .ioError, isPersistent: true))
        let sequence = try log.accept(1)
        log.submit()
        while log.failure == nil { wake.wait() }
        #expect(log.durableSequence < sequence)
        log.close()
        log.close()
    }

    @Test("closing prepares the segments that the last records and the mark still need")
    func closeWithoutSegment() throws {
        let fileSystem = MemoryFileSystem()
        try fileSystem.createDirectory("/log")
        func open() throws -> (DurableLog, RecoveredLog) {
            try DurableLog.open(
                fileSystem: fileSystem, directory: "/log", options: options(.syncCall),
                firstSlotNeeded: Slot(rawValue: 1), onProgress: {})
        }
        let (log, _) = try open()
        fileSystem.inject(FaultInjection(.allocate, errno: .tooManyOpenFiles, isPersistent: true))
        var round: UInt64 = 1
        // Promises are never refused, so they use up every prepared segment.
        while log.status.stallCount == 0 {
            round += 1
            let sequence = try log.append(promise: ballot(round))
            log.submit()
            while log.durableSequence < sequence, log.status.stallCount == 0 {}
        }
        fileSystem.inject([])
        log.close()
        let (again, recovered) = try open()
        #expect(recovered.promised == ballot(round))
        #expect(recovered.report.wasCleanStop)
        again.close()
    }

    @Test("an idle log writes one mark after the last group, and then nothing more")
    func idleness() throws {
        let directory = try ScratchDirectory("idle")
        let (log, _) = try open(directory, options())
        let before = log.status.markCount
        try log.accept(1)
        log.submit()
        // Writing a mark wakes no thread, so poll the count.
        while log.status.markCount == before {}
        log.close()
        #expect(log.status.markCount == before + 2)
    }
}
