import PosixIO
import SystemPackage
import Testing

@testable import ZnodeStore

@Suite("The deaths of a store's process")
struct StoreDeathsTests {
    private let disk = MemoryFileSystem()

    init() throws { try disk.createDirectory("/store") }

    private func next() -> StoreDeaths { StoreDeaths(in: "/store", fileSystem: disk) }

    @Test("are too many after two that came to no checkpoint")
    func early() {
        for _ in 0..<2 {
            let life = next()
            #expect(!life.areTooMany)
            life.lifeBegins()
        }
        #expect(next().areTooMany)
    }

    @Test("are too many after eight, whatever was done between them")
    func late() {
        for number in 0..<8 {
            let life = next()
            #expect(!life.areTooMany, "\(number)")
            life.lifeBegins()
            life.checkpointWasWritten()
            life.checkpointWasWritten()
            // A clean end is no death, and proves nothing either.
            let other = next()
            other.lifeBegins()
            other.lifeEnds()
        }
        #expect(next().areTooMany)
    }

    @Test("are forgotten when all pages were found in order, and remembered when they were not")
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

    @Test("are none where the file says nothing, or cannot be written")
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
