import CoreTypes
import PosixIO
import SystemPackage
import TestDoubles
import TestSupport
import Testing

@testable import DurableLog

@Suite("The files of a closed log")
struct FilesTests {
    // Used only by the test's thread.
    private final class Moments: @unchecked Sendable {
        var images: [DiskImage] = []
    }

    @Test("only segments are removed, and a crash at any point leaves a readable log")
    func removal() throws {
        let fixture = try LogFixture()
        let (log, recovered) = try fixture.open()
        while log.stepPreparer() {}
        log.close()
        let directory = LogFixture.directory
        let owner = try DurableLog.owner(fileSystem: fixture.fileSystem, directory: directory)
        #expect(owner == recovered.identity)
        for name in ["notes", "cut-0000000000000001", "log-1"] {
            _ = try fixture.fileSystem.open(directory.appending(name), [.write, .create])
        }
        try fixture.fileSystem.syncDirectory(directory)
        let segmentCount = try fixture.fileSystem.list(directory).filter { $0.hasPrefix("log-0") }.count
        let moments = Moments()
        fixture.fileSystem.observe { _, image in moments.images.append(image) }
        try DurableLog.removeSegments(fileSystem: fixture.fileSystem, directory: directory)
        fixture.fileSystem.observe(nil)
        let kept = ["cut-0000000000000001", "durable-position", "durable-position.latest", "log-1", "notes"]
        #expect(try fixture.fileSystem.list(directory) == kept)
        #expect(try DurableLog.owner(fileSystem: fixture.fileSystem, directory: directory) == nil)
        #expect(segmentCount > 1 && moments.images.count == segmentCount, "each is synced before the next one")
        for (number, moment) in moments.images.enumerated() {
            for image in crashes(of: moment, seed: UInt64(number)) {
                let found = try LogFixture(image).open().1
                #expect(found.highestSlot == .none && found.promised == .none)
            }
        }
    }
}
