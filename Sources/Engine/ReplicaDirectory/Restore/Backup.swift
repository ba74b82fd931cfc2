internal import CoreTypes
package import PosixIO
package import SystemPackage

/// A finished snapshot in the data directory, open for copying. It stays readable after the engine has removed its name
/// or has closed, and it holds no transaction of the store.
package struct Backup: Sendable {
    package let report: SnapshotReport
    package let file: any File

    package init(report: SnapshotReport, file: any File) {
        self.report = report
        self.file = file
    }

    /// Blocks for as long as the target does, so it must not run on a thread of the engine.
    package func copy(to path: FilePath) throws(EngineError) {
        let target = try BackupFile(path)
        try Self.read(file, into: target.append)
        try target.finish()
    }

    /// Passes a whole file to `consume`, in chunks.
    package static func read(_ file: any File, into consume: ([UInt8]) throws(EngineError) -> Void) throws(EngineError)
    {
        var offset: UInt64 = 0
        while true {
            let chunk: [UInt8]
            do throws(FileError) {
                chunk = try file.read(byteCountMax: 1 << 20, at: offset)
            } catch {
                throw EngineError(file: error, purpose: "cannot read the snapshot")
            }
            if chunk.isEmpty { return }
            try consume(chunk)
            offset += UInt64(chunk.count)
        }
    }
}
