internal import Consensus
internal import CoreTypes
internal import PosixIO
package import SystemPackage

/// A data directory that is made of something else than a first start: a snapshot, or another system's files.
///
/// Invariant: the file `identity` says that the directory is not finished from before the first byte of the store until
/// its last one is durable. So a crash at any point leaves an empty directory, one that no start takes and that the same
/// call makes anew, or the whole. The article *Restore* has the argument.
package struct NewDirectory {
    private let path: FilePath
    private let logPath: FilePath?
    private let fileSystem = RealFileSystem()

    /// - Parameters:
    ///   - path: a directory that is empty, or is not there yet.
    ///   - logDirectory: where the log is to lie, if not in the data directory; it must be empty, too.
    package init(_ path: String, logDirectory: String?) {
        self.path = FilePath(path)
        logPath = logDirectory.map { FilePath($0) }
    }

    /// Makes it. Durable on return.
    ///
    /// - Parameter fill: makes a store in the directory that it gets, durable on return, and says what that holds.
    package func make(_ fill: (FilePath) throws(EngineError) -> RestoredBase) throws(EngineError) -> RestoredBase {
        let directory = try DataDirectory(path, logDirectory: logPath, fileSystem: fileSystem)
        defer { directory.release() }
        // Somebody may have been there since it was looked at.
        try refuseContents()
        var random = SystemRandomNumberGenerator()
        let identity = ReplicaIdentity(replica: .none, incarnation: Incarnation(Identifier128(using: &random)))
        try directory.write(.restored(identity, nil))
        // What an unfinished run left.
        let leftovers = try names(in: directory.storePath)
        do throws(FileError) {
            for name in leftovers { try fileSystem.remove(directory.storePath.appending(name)) }
        } catch {
            throw EngineError(file: error, purpose: "what an unfinished run left cannot be removed")
        }
        let base = try fill(directory.storePath)
        try directory.write(.restored(identity, base))
        // A run that was killed may have left some, too.
        for name in try names(in: path) where Self.isWork(name) {
            try? fileSystem.removeAll(path.appending(name))
        }
        return base
    }

    /// What may stand in a directory that is to be filled: nothing of it is data.
    private static let harmless: Set<String> = ["LOCK", "identity.new", "identity.copy", "identity.copy.new", "myid"]

    /// Whether a name is of the kind that file systems and filers put on an empty volume, such as `.snapshot`, `.zfs`,
    /// `#recycle` or `@eaDir`. No file of a data directory has such a name.
    private static func belongsToVolume(_ name: String) -> Bool {
        name == "lost+found" || name.first.map { ".#@~$".contains($0) } == true
    }

    /// Whether a folder's name is one that this gave: there the snapshot is put together that fills the directory.
    static func isWork(_ name: String) -> Bool {
        name.hasPrefix("restoring-") && name.utf8.count == 42 && name.dropFirst(10).allSatisfy(\.isHexDigit)
    }

    /// The path of such a folder, to which an identifier is added that nobody else has.
    package var workBeginning: FilePath { path.appending("restoring") }
    /// What this makes, and an unfinished run may have left.
    private static let own: Set<String> = ["identity", "store"]

    /// Refuses a directory that holds anything: nothing is ever written over.
    package func refuseContents() throws(EngineError) {
        let state = try? DataDirectory.state(from: path.appending("identity"), fileSystem)
        let isUnfinished = if case .restored(_, nil)? = state { true } else { false }
        var found = try names(in: path).filter { !Self.harmless.contains($0) && !Self.isWork($0) }
        if isUnfinished { found.removeAll { Self.own.contains($0) } }
        for name in ["log", "snapshots", "store"] where found.contains(name) {
            if try names(in: path.appending(name)).isEmpty { found.removeAll { $0 == name } }
        }
        var place = path
        if found.isEmpty, let logPath, logPath != path {
            place = logPath
            found = try names(in: logPath).filter { !Self.harmless.contains($0) }
        }
        guard !found.isEmpty else { return }
        let more = found.count > 5 ? " and \(found.count - 5) more" : ""
        throw EngineError(
            .directoryNotUsable,
            "\(place) is not empty: it holds \(found.prefix(5).joined(separator: ", "))\(more): restore into a new directory, "
                + "or move these away first")
    }

    /// The entries of a directory, except the volume's own.
    private func names(in directory: FilePath) throws(EngineError) -> [String] {
        do throws(FileError) {
            guard try fileSystem.exists(directory) else { return [] }
            return try fileSystem.list(directory).filter { !Self.belongsToVolume($0) }
        } catch {
            throw EngineError(file: error, purpose: "the directory cannot be looked at")
        }
    }
}
