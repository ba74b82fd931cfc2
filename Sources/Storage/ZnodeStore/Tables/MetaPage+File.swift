internal import LMDB
internal import PosixIO
internal import SystemPackage

extension MetaPage {
    /// Reads the current meta page of a file that nothing is writing.
    static func newest(in file: any File) throws(StoreError) -> MetaPage {
        guard let first = try read(file, at: 0) else {
            throw StoreError(.notAStore, file.path.string, "page 0 is not an LMDB meta page")
        }
        guard let second = try read(file, at: first.geometry.pageByteCount),
            second.geometry.pageByteCount == first.geometry.pageByteCount
        else { throw StoreError(.damaged, file.path.string, "page 1 is not an LMDB meta page") }
        return first.transaction >= second.transaction ? first : second
    }

    private static func read(_ file: any File, at offset: Int) throws(StoreError) -> MetaPage? {
        let bytes = try StoreError.ofFiles { () throws(FileError) in
            try file.read(byteCountMax: byteCount, at: UInt64(offset))
        }
        return unsafe MetaPage(bytes.span.bytes)
    }
}
