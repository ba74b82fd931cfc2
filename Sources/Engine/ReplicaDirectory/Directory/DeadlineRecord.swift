package import CoreTypes
package import PosixIO
package import SystemPackage

/// A file that carries a deadline across restarts. The article *Maintenance* has its format.
package struct DeadlineRecord: Sendable {
    private let path: FilePath
    private let fileSystem: any FileSystem

    package init(_ name: String, in store: FilePath, _ fileSystem: any FileSystem) {
        path = store.appending(name)
        self.fileSystem = fileSystem
    }

    /// The milliseconds until the deadline; nil if the file is missing or invalid.
    package func delay(at now: WallClockTime) -> UInt64? {
        guard let bytes = try? fileSystem.readFile(path, byteCountMax: 32), bytes.last == UInt8(ascii: "\n"),
            let due = UInt64(String(decoding: bytes.dropLast(), as: UTF8.self))
        else { return nil }
        return due - min(UInt64(clamping: now.rawValue), due)
    }

    /// Does not sync, because a lost update only moves a scrub or ends a warning.
    ///
    /// - Returns: false if the file cannot be written.
    @discardableResult
    package func write(delay: UInt64, at now: WallClockTime) -> Bool {
        (try? fileSystem.overwrite(path, with: "\(UInt64(clamping: now.rawValue) &+ delay)\n")) != nil
    }
}

extension FileSystem {
    /// Replaces the contents of a small file in place, without a sync.
    package func overwrite(_ path: FilePath, with text: String) throws(FileError) {
        let bytes = Array(text.utf8)
        let file = try open(path, [.write, .ensure])
        try file.write(unsafe bytes.span.bytes, at: 0)
        try file.resize(to: UInt64(bytes.count))
    }
}
