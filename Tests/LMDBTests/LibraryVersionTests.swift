import LMDB
import Testing

@Suite("The LMDB version")
struct LibraryVersionTests {
    @Test("selects the file format")
    func supported() {
        #expect(LibraryVersion(0, 9, 24).fileFormat == .lmdb09)
        #expect(LibraryVersion(0, 9, 70).fileFormat == .lmdb09)
        #expect(LibraryVersion(1, 0, 2).fileFormat == .lmdb10)
    }

    @Test(
        "is unsupported when its file format is unknown",
        arguments: [
            LibraryVersion(0, 8, 9), LibraryVersion(0, 9, 90), LibraryVersion(1, 1, 0), LibraryVersion(2, 0, 0),
        ])
    func unsupported(version: LibraryVersion) { #expect(version.fileFormat == nil) }
}
