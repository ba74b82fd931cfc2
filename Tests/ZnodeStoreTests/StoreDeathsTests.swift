import PosixIO
import SystemPackage
import TestDoubles
import Testing

@testable import ZnodeStore

@Suite("The crashes of a store's process")
struct StoreDeathsTests {
    private let disk = MemoryFileSystem()

    init() throws { try disk.createDirectory("/store") }

    private func next() -> StoreDeaths { StoreDeaths(in: "/store", fileSystem: disk) }

    @Test("reach the threshold after two before any checkpoint")
    func early() {
        for _ in 0..<2 {
            let life = next()
            #expect(!life.areTooMany)
            life.lifeBegins()
        }
        #expect(next().areTooMany)
    }

    @Test("reach the threshold after eight, despite checkpoints and clean stops")
    func late() {
        for number in 0..<8 {
            let life = next()
            #expect(!life.areTooMany, "\(number)")
            life.lifeBegins()
            life.checkpointWasWritten()
            life.checkpointWasWritten()
            // A clean stop neither counts as a crash nor resets the count.
            let other = next()
            other.lifeBegins()
            other.lifeEnds()
        }
        #expect(next().areTooMany)
    }

    @Test("are reset once all pages are verified, and reach the threshold if corruption is found")
    func looks() {
        for _ in 0..<2 { next().lifeBegins() }
        let life = next()
        life.lifeBegins()
        life.pagesAreInOrder()
        #expect(!next().areTooMany)
        life.damageWasFound()
        life.lifeEnds()
        #expect(next().areTooMany)
    }

    @Test("count as zero if the file is invalid or inaccessible")
    func nonsense() throws {
        for text in ["", "x12\n", "-90\n", "\u{0}\u{0}\u{0}\u{0}"] {
            let bytes = Array(text.utf8)
            try disk.replaceFile("/store/deaths", with: bytes.span.bytes)
            #expect(!next().areTooMany)
        }
        disk.inject(FaultInjection(nil, errno: .ioError, isPersistent: true))
        let life = next()
        life.lifeBegins()
        #expect(!life.areTooMany)
    }
}

extension StoreDeathsTests {
    @Test("record an I/O error for one start, after which all pages are checked")
    func ioError() {
        let life = next()
        life.lifeBegins()
        life.recordIOError()
        life.damageWasFound()
        #expect(next().takeIOError())
        #expect(!next().takeIOError() && next().areTooMany)
    }
}
