internal import CoreTypes
internal import PosixIO
internal import SystemPackage

/// The file that carries the scrub's schedule across restarts. The article *Maintenance* has its format.
struct ScrubRecord: Sendable {
    private let path: FilePath
    private let fileSystem: any FileSystem

    init(in store: FilePath, _ fileSystem: any FileSystem) {
        (path, self.fileSystem) = (store.appending("next-scrub"), fileSystem)
    }

    /// The milliseconds until the next scrub; nil if the file is missing or invalid.
    func delay(at now: WallClockTime) -> UInt64? {
        guard let bytes = try? fileSystem.readFile(path, byteCountMax: 32), bytes.last == UInt8(ascii: "\n"),
            let due = UInt64(String(decoding: bytes.dropLast(), as: UTF8.self))
        else { return nil }
        return due - min(UInt64(clamping: now.rawValue), due)
    }

    /// Neither syncs nor reports errors, because a lost update only moves one scrub.
    func write(delay: UInt64, at now: WallClockTime) {
        let bytes = Array("\(UInt64(clamping: now.rawValue) &+ delay)\n".utf8)
        guard let file = try? fileSystem.open(path, [.write, .ensure]) else { return }
        try? file.write(unsafe bytes.span.bytes, at: 0)
        try? file.resize(to: UInt64(bytes.count))
    }
}
