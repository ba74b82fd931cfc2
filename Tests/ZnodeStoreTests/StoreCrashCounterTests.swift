import PosixIO
import SystemPackage
import TestDoubles
import Testing

@testable import ZnodeStore

@Suite("The crashes of a store's process")
struct StoreCrashCounterTests {
    private let disk = MemoryFileSystem()

    init() throws { try disk.createDirectory("/store") }

    private func next() -> StoreCrashCounter { StoreCrashCounter(in: "/store", fileSystem: disk) }

    @Test("reach the threshold after two before any checkpoint")
    func early() {
        for _ in 0..<2 {
            let life = next()
            #expect(!life.needsFullPageCheck)
            life.runBegins()
        }
        #expect(next().needsFullPageCheck)
    }

    @Test("reach the threshold after eight, despite checkpoints and clean stops")
    func late() {
        for number in 0..<8 {
            let life = next()
            #expect(!life.needsFullPageCheck, "\(number)")
            life.runBegins()
            life.checkpointWasWritten()
            life.checkpointWasWritten()
            // A clean stop neither counts as a crash nor resets the count.
            let other = next()
            other.runBegins()
            other.runEnds()
        }
        #expect(next().needsFullPageCheck)
    }

    @Test("are reset once all pages are verified, and reach the threshold if corruption is found")
    func looks() {
        for _ in 0..<2 { next().runBegins() }
        let life = next()
        life.runBegins()
        life.pagesWereVerified()
        #expect(!next().needsFullPageCheck)
        life.corruptionWasFound()
        life.runEnds()
        #expect(next().needsFullPageCheck)
    }

    @Test("count as zero if the file is invalid or inaccessible")
    func nonsense() throws {
        for text in ["", "x12\n", "-90\n", "\u{0}\u{0}\u{0}\u{0}"] {
            let bytes = Array(text.utf8)
            try disk.replaceFile("/store/deaths", with: bytes.span.bytes)
            #expect(!next().needsFullPageCheck)
        }
        disk.inject(FaultInjection(nil, errno: .ioError, isPersistent: true))
        let life = next()
        life.runBegins()
        #expect(!life.needsFullPageCheck)
    }
}

extension StoreCrashCounterTests {
    @Test("record an I/O error for one start, after which all pages are checked")
    func ioError() {
        let life = next()
        life.runBegins()
        life.requireRebuild()
        life.corruptionWasFound()
        #expect(next().isRebuildRequired)
        next().rebuildBegins()
        #expect(!next().isRebuildRequired && next().needsFullPageCheck)
    }
}
