import CoreTypes
import TestSupport
import Testing
import ZnodeTree
import ZooKeeperWire

@testable import ZnodeStore

@Suite("Pages of children among tombstones in runs")
final class TombstonePageTests {
    private let directory: ScratchDirectory
    private let driver: StoreDriver

    init() throws {
        directory = try ScratchDirectory("tombstone-pages")
        driver = try StoreDriver(directory.path, options: .miniature)
        try driver.open()
    }

    @Test("are refused only if they would skip many")
    func pageAcrossTombstones() throws {
        for number in 10_000..<27_000 { try driver.create("/\(number)") }
        try driver.checkpoint()
        for number in 10_100..<26_900 { try driver.delete("/\(number)") }
        try driver.checkpoint()
        func firstName(after name: String) throws(TreeFailure) -> [UInt8]? {
            let request = ChildPageRequest(path: Array("/".utf8), after: Array(name.utf8), limit: 10)
            return try ChildPage(request, identities: RawSpan(), &driver.tree).names.first
        }
        #expect(try firstName(after: "") == Array("10000".utf8))
        #expect(throws: TreeFailure.refused(.throttledOperation)) { try firstName(after: "10095") }
        #expect(try firstName(after: "26000") == Array("26900".utf8))
        // The first page must pass the children that a delta deletes.
        for number in 10_000..<10_100 { try driver.delete("/\(number)") }
        #expect(throws: TreeFailure.refused(.throttledOperation)) { try firstName(after: "") }
    }

    @Test("start at a queue's known head")
    func pageFromHead() throws {
        for number in 10_000..<27_200 { try driver.create("/\(number)") }
        try driver.checkpoint()
        let request = ChildPageRequest(path: Array("/".utf8), after: [], limit: 4)
        for first in [10_000, 18_500] {
            for number in first..<first + 8_500 { try driver.delete("/\(number)") }
            _ = try ChildPage(request, identities: RawSpan(), &driver.tree)
            try driver.checkpoint()
        }
        #expect(try ChildPage(request, identities: RawSpan(), &driver.tree).names.first == Array("27000".utf8))
    }
}
