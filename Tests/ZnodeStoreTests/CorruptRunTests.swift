import CoreTypes
import Foundation
import LMDB
import SystemPackage
import TestSupport
import Testing
import ZnodeTree

@testable import ZnodeStore

@Suite("Corrupt runs")
struct CorruptRunTests {
    enum Corruption: CaseIterable { case key, value, tombstone, lostRow, filter, table }

    @Test("never uncover an older row", arguments: Corruption.allCases)
    func corrupt(kind: Corruption) throws {
        let directory = try ScratchDirectory("runs-corrupt")
        let name = kind == .tombstone ? "z603" : "z650"
        do {
            let store = try makeStoreWithRuns(directory.path).store
            let newest = try #require(try StoreView(store.file).runs?.databases.first)
            let isSystem = kind == .filter || kind == .table
            let database = isSystem ? store.file.databases.system : newest
            var row = try #require(
                try store.rows(database).last {
                    isSystem
                        ? $0.key[0] == (kind == .filter ? RunFilter.keyPrefix : RunTable.key[0])
                        : $0.key.dropFirst(8) == Array(name.utf8)[...]
                })
            var transaction = try store.file.beginWriting()
            let key = row.key
            try transaction.remove(database, key.span.bytes)
            if kind == .key { row.key[row.key.count - 1] ^= 1 } else { row.value[3] ^= 1 }
            let (changedKey, changedValue) = (row.key, row.value)
            if kind != .lostRow { try transaction.put(database, changedKey.span.bytes, changedValue.span.bytes) }
            try transaction.commit()
        }
        if kind == .filter || kind == .table {
            #expect(#expect(throws: StoreError.self) { try ZnodeStore.open(directory.path) }?.kind == .damaged)
            return
        }
        let driver = try StoreDriver(directory.path, options: .miniature)
        #expect(try driver.store.verify().findings != [])
        // A read cannot notice a row that vanished without a trace.
        if kind != .lostRow {
            let failure = #expect(throws: TreeFailure.self) { try driver.data("/dir/\(name)") }
            #expect("\(String(describing: failure))".contains("rebuild"))
        }
        let error = #expect(throws: StoreError.self) { for _ in 0..<100 { _ = try driver.store.maintain() } }
        #expect(error?.kind == .damaged)
    }

    @Test("are not read past or dropped if a page header hides rows", arguments: [false, true], [false, true])
    func hiddenRows(compacts: Bool, repeatsRow: Bool) throws {
        let directory = try ScratchDirectory("runs-hidden")
        let marker = Data("the newest value".utf8)
        let (url, pageByteCount) = try {
            let driver = try makeStoreWithRuns(directory.path)
            for number in stride(from: 100, to: 700, by: 50) { try driver.set("/dir/z\(number)", Array(marker)) }
            try driver.checkpoint(allowsRuns: true)
            return (URL(filePath: driver.store.path), driver.store.file.environment.pageByteCount)
        }()
        var bytes = try Data(contentsOf: url)
        // A checkpoint writes a few rows to the main database instead of the run.
        let pages = Dictionary(grouping: bytes.ranges(of: marker)) { $0.lowerBound / pageByteCount }
        let page = try #require(pages.max { $0.value.count < $1.value.count }).key * pageByteCount
        let offsets = page + (try FileFormat.linked(for: url.path)).pageHeaderByteCount
        if repeatsRow {
            (bytes[offsets + 6], bytes[offsets + 7]) = (bytes[offsets + 4], bytes[offsets + 5])
        } else {
            // This field is the end of the page's array of row offsets.
            bytes[offsets - 4] -= 2
        }
        try bytes.write(to: url)
        var options = ZnodeStoreOptions.miniature
        options.pagesCheckedByteCountMax = 0
        let driver = try StoreDriver(directory.path, options: options)
        #expect(throws: TreeFailure.self) {
            for number in stride(from: 100, to: 700, by: 50) {
                let data = try driver.data("/dir/z\(number)")
                #expect(data == Array(marker))
            }
        }
        let error = #expect(throws: StoreError.self) {
            for _ in 0..<100 { _ = try driver.store.maintain(compacts: compacts) }
        }
        #expect(error?.kind == .damaged)
    }
}
