internal import CoreTypes
package import PosixIO
package import SystemPackage

/// Replaces the contents of a data directory that cannot be repaired.
extension DataDirectory {
    /// Replaces this directory's contents with those of its subdirectory `made`. The old contents are moved to the
    /// subdirectory `aside`, and the old log segments to a subdirectory of the same name in the log's directory.
    /// Durable on return.
    ///
    /// Crash safety: `identity` first marks the directory as incomplete, and gets its final contents last. So a server
    /// starts from the old directory, from the new one, or not at all. Moves that are already done are skipped, so
    /// repeating the call completes the replacement.
    package func replaceContents(with made: FilePath, keepingIn aside: String) throws(EngineError) {
        let kept = path.appending(aside)
        guard case .restored(let identity, let base?)? = try DataDirectory.state(in: made, fileSystem) else {
            throw EngineError(
                .directoryNotUsable, "cannot replace \(path): the new directory \(made) is incomplete")
        }
        do throws(FileError) {
            try fileSystem.createDirectories(kept)
            let isKept = try fileSystem.exists(kept.appending(entry: .identity))
            if !isKept {
                let former = try fileSystem.readFile(path.appending(entry: .identity), byteCountMax: 4_096)
                try unsafe fileSystem.replaceFile(kept.appending(entry: .identity), with: former.span.bytes)
            }
        } catch {
            throw EngineError(file: error, purpose: "cannot move the old directory aside")
        }
        try write(.restored(identity, nil))
        do throws(FileError) {
            for entry in DirectoryEntry.allCases where entry.isReplacedByRepair {
                try move(path.appending(entry: entry), to: kept.appending(entry: entry))
            }
            let oldLog = logPath.appending(aside)
            try fileSystem.createDirectories(oldLog)
            for name in try fileSystem.list(logPath) where name.hasPrefix("log-") || name.hasPrefix("cut-") {
                try move(logPath.appending(name), to: oldLog.appending(name))
            }
            for place in [kept, path, oldLog, logPath] { try fileSystem.syncDirectory(place) }
            for entry in [DirectoryEntry.store, .snapshots] where try fileSystem.exists(made.appending(entry: entry)) {
                try fileSystem.rename(made.appending(entry: entry), to: path.appending(entry: entry))
            }
            try fileSystem.syncDirectory(path)
        } catch {
            throw EngineError(
                file: error, purpose: "cannot move the new directory into place (run the same command again)")
        }
        try write(.restored(identity, base))
        do throws(FileError) {
            try fileSystem.removeAll(made)
        } catch {
            throw EngineError(
                file: error, purpose: "cannot move the new directory into place (run the same command again)")
        }
    }

    /// Renames `source` to `target`, unless `source` is missing or `target` already exists.
    private func move(_ source: FilePath, to target: FilePath) throws(FileError) {
        let isDone = try fileSystem.exists(target)
        if !isDone, try fileSystem.exists(source) { try fileSystem.rename(source, to: target) }
    }

    /// Reads the identity file, or its copy, of a directory that is not in use. Returns nil if there is none or both
    /// are corrupt.
    package static func state(in path: FilePath, _ fileSystem: any FileSystem) throws(EngineError) -> DirectoryState? {
        do throws(EngineError) {
            return try state(from: path.appending(entry: .identity), fileSystem)
        } catch {
            guard error.kind == .damaged else { throw error }
            return try? state(from: path.appending(entry: .identityCopy), fileSystem)
        }
    }
}
