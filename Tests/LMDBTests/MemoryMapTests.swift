import CLMDB
import Glibc
import LMDB
import SystemPackage
import TestSupport
import Testing

@Suite("The memory map")
struct MemoryMapTests {
    @Test("is not confused with that of the same inode number on another device")
    func device() throws {
        let directory = try ScratchDirectory("lmdb-map")
        let path = directory.file("data.mdb").string
        let environment = try Environment.open(path)
        var (device, inode, size): (UInt64, UInt64, UInt64) = (0, 0, 0)
        try #require(aviary_lmdb_identity(path, &device, &inode, &size) == 0)
        #expect(aviary_lmdb_find_map("/", ~device, inode, UInt64(environment.mapByteCount)) == 0)
        #expect(environment.probeFailure == nil)
    }

    @Test("is probed correctly if the file's pages are smaller than the machine's")
    func smallPages() throws {
        let size = Environment.machinePageByteCount
        let map = try #require(mmap(nil, 2 * size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0))
        defer { munmap(map, 2 * size) }
        map.storeBytes(of: 1, as: UInt8.self)
        var pages = aviary_pages()
        (pages.map, pages.page_size, pages.page_count) = (
            UnsafePointer(map.assumingMemoryBound(to: UInt8.self)), size / 16, 32
        )
        #expect((0..<32).filter { aviary_is_cached(&pages, $0) } == Array(0..<16))
    }
}
