import Glibc
import Synchronization
import ToolOutput

/// A new directory for the temporary data of a run, so that a run never touches the user's files or another run's.
///
/// The process holds a lock on the directory. A directory that has the marker file and no lock is from a killed run.
package struct RunDirectory: Sendable {
    private static let prefix = "aviary-bench-"
    private static let marker = ".temporary"
    private static let all = Mutex<[RunDirectory]>([])

    private let path: String
    /// The parent, if this run has created it.
    private let ownParent: String?

    /// Creates a directory in `parent`, and returns its absolute path. Deletes the directories of killed runs there.
    package static func create(in parent: String) throws -> String {
        let createsParent = access(parent, F_OK) != 0
        try ScratchDirectory.make(parent)
        let parent = try ScratchDirectory.absolute(parent)
        var template = Array("\(parent)/\(prefix)XXXXXX".utf8CString)
        guard let path = template.withUnsafeMutableBufferPointer(makeUnique) else {
            throw BenchmarkError.system("create a directory in", parent)
        }
        all.withLock { $0.append(RunDirectory(path: path, ownParent: createsParent ? parent : nil)) }
        guard !MachineDescription.isMemory(path) else {
            throw BenchmarkError(
                "\(parent) is on an in-memory file system, where syncs do nothing; set --directory to a real disk")
        }
        // The descriptor stays open until the process ends.
        if lock(path) != nil { try TextFile.write("", to: "\(path)/\(marker)") }
        removeAbandoned(in: parent)
        return path
    }

    /// Deletes the directories of this process.
    package static func removeAll() {
        for directory in all.withLock({ $0 }).reversed() {
            remove(directory.path)
            // Fails if the parent has other entries.
            if let parent = directory.ownParent { rmdir(parent) }
        }
    }

    /// Deletes the marker last, so that the next run completes an interrupted deletion.
    private static func remove(_ path: String) {
        for name in ScratchDirectory.names(in: path) where name != marker { ScratchDirectory.remove("\(path)/\(name)") }
        ScratchDirectory.remove(path)
    }

    private static func makeUnique(_ template: inout UnsafeMutableBufferPointer<CChar>) -> String? {
        template.baseAddress.flatMap { mkdtemp($0) }.map { String(cString: $0) }
    }

    private static func removeAbandoned(in parent: String) {
        for name in ScratchDirectory.names(in: parent) where name.hasPrefix(prefix) {
            let path = "\(parent)/\(name)"
            guard access("\(path)/\(marker)", F_OK) == 0, let descriptor = lock(path) else { continue }
            ProgressReporter.step("deleting \(path), which a killed run left")
            remove(path)
            close(descriptor)
        }
    }

    /// Returns the descriptor that holds the lock, or nil if the directory cannot be locked.
    private static func lock(_ path: String) -> Int32? {
        let descriptor = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        if flock(descriptor, LOCK_EX | LOCK_NB) == 0 { return descriptor }
        close(descriptor)
        return nil
    }
}
