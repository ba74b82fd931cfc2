package import CoreTypes
package import PosixIO
package import SystemPackage

/// Copies of a log's full segments, which preserve its complete history.
///
/// Many servers can share one archive. Each incarnation has its own subdirectory, because segment numbers restart with
/// each incarnation. A file gets its final name only when it is complete and durable, and is never overwritten.
package struct LogArchive: Sendable {
    package let folder: FilePath
    private let fileSystem: any FileSystem

    /// The number of bytes that are copied and synced at a time. Small enough that a WAL sync on the same disk does not
    /// queue behind an archive write for long.
    private static let pieceByteCount = 1 << 20

    package init(_ place: FilePath, _ incarnation: Incarnation, fileSystem: any FileSystem) {
        folder = place.appending("\(incarnation.value)")
        self.fileSystem = fileSystem
    }

    /// Copies an immutable file into the archive, unless an identical copy exists. Durable on return.
    ///
    /// An archived file with the same name but different contents is renamed and kept. It belongs to a history that was
    /// undone: either an old copy of the data directory was put back, or corruption made the log continue in a segment
    /// that had been full.
    ///
    /// - Parameter shouldContinue: polled often; returning false cancels the copy.
    /// - Returns: false if the copy was cancelled.
    package func keep(_ source: FilePath, while shouldContinue: () -> Bool = { true }) throws(FileError) -> Bool {
        guard let name = source.lastComponent?.string else { return true }
        let target = folder.appending(name)
        if try fileSystem.exists(target) {
            switch try isSame(source, target, while: shouldContinue) {
            case nil: return false
            case true?: return true
            case false?:
                // The files differ. If the caller has cancelled the copy meanwhile, the cause may be that the source
                // segment was recycled and overwritten, so leave the archived file alone.
                guard shouldContinue() else { return false }
                try fileSystem.rename(target, to: try formerName(name))
            }
        }
        try fileSystem.createDirectories(folder)
        let unfinished = folder.appending(name + ".unfinished")
        if try fileSystem.exists(unfinished) { try fileSystem.remove(unfinished) }
        do throws(FileError) {
            let copy = try fileSystem.open(unfinished, [.write, .create])
            guard try fill(copy, from: try fileSystem.open(source, []), while: shouldContinue) else {
                try fileSystem.remove(unfinished)
                return false
            }
            try fileSystem.rename(unfinished, to: target)
        } catch {
            // Free the space of the partial copy.
            try? fileSystem.remove(unfinished)
            throw error
        }
        try fileSystem.syncDirectory(folder)
        return true
    }

    /// Returns an unused name for an archived file that must make way for a different file of the same name.
    private func formerName(_ name: String) throws(FileError) -> FilePath {
        var (path, number) = (folder.appending(name + ".former"), 2)
        while try fileSystem.exists(path) {
            path = folder.appending(name + ".former-\(number)")
            number += 1
        }
        return path
    }

    /// Compares two files, or returns nil if cancelled. A read error in `other` counts as a difference.
    private func isSame(_ one: FilePath, _ other: FilePath, while shouldContinue: () -> Bool) throws(FileError) -> Bool?
    {
        let file = try fileSystem.open(one, [])
        guard let copy = try? fileSystem.open(other, []), try file.byteCount() == (try? copy.byteCount()) else {
            return false
        }
        let buffers = (AlignedBuffer(byteCount: Self.pieceByteCount), AlignedBuffer(byteCount: Self.pieceByteCount))
        var offset: UInt64 = 0
        while shouldContinue() {
            var span = buffers.0.mutableBytes(0..<Self.pieceByteCount)
            let count = try file.read(into: &span, at: offset)
            guard count > 0 else { return true }
            span = buffers.1.mutableBytes(0..<count)
            guard (try? copy.read(into: &span, at: offset)) == count,
                buffers.0.bytes(0..<count).equals(buffers.1.bytes(0..<count))
            else { return false }
            offset += UInt64(count)
        }
        return nil
    }

    private func fill(_ target: any File, from source: any File, while shouldContinue: () -> Bool) throws(FileError)
        -> Bool
    {
        let buffer = AlignedBuffer(byteCount: Self.pieceByteCount)
        var offset: UInt64 = 0
        while shouldContinue() {
            var span = buffer.mutableBytes(0..<Self.pieceByteCount)
            let count = try source.read(into: &span, at: offset)
            guard count > 0 else {
                try target.syncAll()
                return shouldContinue()
            }
            try target.write(buffer.bytes(0..<count), at: offset)
            try target.sync()
            offset += UInt64(count)
        }
        return false
    }
}
