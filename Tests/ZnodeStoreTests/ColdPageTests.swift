import CoreTypes
import Foundation
import LMDB
import TestSupport
import Testing
import ZnodeTree
import ZooKeeperWire

@testable import ZnodeStore

@Suite("Reading a page of children from a cold store")
struct ColdPageTests {
    private static func path(_ number: Int) -> String { "/dir/z\(number)" }

    @Test("caches that page's rows and large values, and not the other children", arguments: [false, true])
    func loadsOnePage(isDescending: Bool) throws {
        let directory = try ScratchDirectory("child-page")
        let driver = try StoreDriver(directory.path)
        try driver.open()
        try driver.create("/dir")
        for number in 1_000..<4_000 {
            let data = [UInt8](repeating: 1, count: number.isMultiple(of: 10) ? 9_000 : 900)
            try driver.create(Self.path(number), data: data)
        }
        try driver.checkpoint()
        try evict(driver.store)
        let (page, others) = ((2_001...2_100).map(Self.path), (3_500..<3_600).map(Self.path))
        // A file system in memory cannot evict pages.
        let isCold = driver.lookAhead(page) != nil

        let range =
            isDescending
            ? ChildRange(before: Array("z2101".utf8), limit: 100, isDescending: true, detail: .data)
            : ChildRange(after: Array("z2000".utf8), limit: 100, detail: .data)
        #expect(try read(range, driver).rows.count == 100)
        #expect(driver.lookAhead(page) == nil)
        #expect((driver.lookAhead(others) != nil) == isCold)
    }

    @Test("reads no more large values than the page of a view can hold")
    func boundsViews() throws {
        let directory = try ScratchDirectory("child-page-view")
        let driver = try StoreDriver(directory.path)
        try driver.open()
        try driver.create("/dir")
        for number in 10..<30 { try driver.create(Self.path(number), data: [UInt8](repeating: 1, count: 500_000)) }
        try driver.checkpoint()
        try evict(driver.store)
        let isCold = driver.lookAhead([Self.path(10)]) != nil
        #expect(try read(ChildRange(detail: .data), driver).rows.count == 1)
        #expect(driver.lookAhead([Self.path(10)]) == nil)
        #expect((driver.lookAhead([Self.path(20)]) != nil) == isCold)
    }

    private func read(_ range: ChildRange, _ driver: StoreDriver) throws -> ViewedPage {
        let view = driver.tree.openView(until: Tick(rawValue: 1), byteCountMax: .max)
        let parent = Array("/dir".utf8)
        return try driver.tree.read(view, identities: RawSpan()) { cursor throws(TreeFailure) in
            try cursor.page(of: parent.span.bytes, range)
        }
    }

    private func evict(_ store: ZnodeStore) throws {
        for file in store.tables.files {
            file.releaseResidentPages()
            let handle = try #require(FileHandle(forReadingAtPath: file.path))
            #expect(posix_fadvise(handle.fileDescriptor, 0, 0, POSIX_FADV_DONTNEED) == 0)
        }
        store.tables.forgetLoadedPages()
    }
}
