internal import CoreTypes
internal import PosixIO
internal import SystemPackage
internal import ZooKeeperWire

/// Writes a ZooKeeper snapshot file: the header, the caller's contents and the checksum.
final class ZooKeeperOutput {
    /// The bytes that have not been written yet.
    let bytes = ByteBuilder(capacity: 2 << 20)
    private(set) var byteCount: UInt64 = 0
    private var checksum = Adler32()
    private let file: any File

    init(_ path: FilePath) throws(FileError) {
        let fileSystem = RealFileSystem()
        // Remove the leftover of an interrupted run.
        if try fileSystem.exists(path) { try fileSystem.remove(path) }
        file = try fileSystem.open(path, [.write, .create])
        bytes.append(bigEndian: ZooKeeperSnapshot.magic)
        bytes.append(bigEndian: ZooKeeperSnapshot.version)
        bytes.append(bigEndian: Int64(-1))
    }

    func writeIfLarge() throws(FileError) {
        if bytes.count >= 1 << 20 { try write() }
    }

    private func write() throws(FileError) {
        let bytes = bytes
        checksum.add([UInt8](copying: bytes.bytes))
        try file.write(bytes.bytes, at: byteCount)
        byteCount += UInt64(bytes.count)
        bytes.removeAll()
    }

    /// Appends the checksum of all preceding bytes.
    func seal() throws(FileError) {
        try write()
        bytes.append(bigEndian: Int64(checksum.value))
        bytes.append(juteString: "/")
        try write()
    }

    func sync() throws(FileError) { try file.syncAll() }
}
