import CoreTypes
import Foundation
import PosixIO
import SystemPackage
import TestSupport
import Testing

@testable import DurableLog

@Suite("A log of many segments")
struct LongLogTests {
    private func descriptorCount(below directory: FilePath) throws -> Int {
        try FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd").count {
            let target = try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/fd/\($0)")
            return target?.hasPrefix(directory.string) == true
        }
    }

    @Test("holds few descriptors, and still reads and scrubs every segment")
    func descriptors() throws {
        let directory = try ScratchDirectory("long-log")
        var options = LogOptions()
        options.segmentByteCount = 65_536
        options.syncMode = .syncCall
        options.runsOwnThreads = false
        for slots in [1...100, 101...102] as [ClosedRange<UInt64>] {
            let (log, _) = try DurableLog.open(
                fileSystem: RealFileSystem(), directory: directory.path, options: options,
                firstSlotNeeded: Slot(rawValue: slots.lowerBound), onProgress: {})
            #expect(try descriptorCount(below: directory.path) <= SegmentFile.openCountMax + 2)
            for slot in slots {
                try log.accept(slot, count: 30_000)
                log.flush()
                log.retain(checkpoint: Slot(rawValue: slot), snapshot: .none)
            }
            #expect(log.status.segmentCount >= 100)
            #expect(try descriptorCount(below: directory.path) <= SegmentFile.openCountMax + 2)
            for slot in 1...slots.upperBound { #expect(try log.bytes(slot)?.bytes == payload(slot, count: 30_000)) }
            let scrub = log.makeScrub()
            while let finding = try scrub.step() { #expect(finding.damages == []) }
            log.close()
        }
    }
}
