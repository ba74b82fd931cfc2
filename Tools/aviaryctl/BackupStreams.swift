import DirectoryTools
import Glibc
import PosixIO
import ReplicaEngine
import SystemPackage

/// The target of `snapshot --to`: a file, which is replaced atomically, or a stream.
struct BackupTarget {
    let name: String
    /// Nil for a file.
    private let stream: FileDescriptor?

    static func isStandardOutput(_ name: String?) -> Bool {
        ["-", "/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"].contains(name)
    }

    /// Opens a stream at once, so that its reader sees an end however the command fails.
    init(_ name: String) throws {
        self.name = name
        signal(SIGPIPE, SIG_IGN)
        if Self.isStandardOutput(name) {
            stream = .standardOutput
        } else if FilePath(name).isStream {
            // With `create`, the kernel applies fs.protected_fifos.
            stream = try attempt("open \(name)") {
                try FileDescriptor.open(name, .writeOnly, options: .create, permissions: .ownerReadWrite)
            }
        } else {
            stream = nil
        }
    }

    var isStream: Bool { stream != nil }

    /// Writes the bytes that `produce` passes on. If it throws, an existing file is unchanged.
    func write<Value>(_ produce: (([UInt8]) throws(EngineError) -> Void) async throws -> Value) async throws -> Value {
        guard let stream else {
            let file = try BackupFile(FilePath(name))
            TemporaryFiles.add(file.temporaryPath)
            let value = try await produce(file.append)
            try file.finish()
            return value
        }
        let action = "write the backup to \(Self.isStandardOutput(name) ? "standard output" : name)"
        let value = try await produce { bytes throws(EngineError) in
            _ = try attempt(action) { try stream.writeAll(bytes) }
        }
        // Standard output can be a file. A pipe rejects the sync as invalid.
        try attempt(action) { if fsync(stream.rawValue) != 0, errno != EINVAL { throw Errno(rawValue: errno) } }
        return value
    }
}

/// A snapshot that a command reads: a file, a pipe, or "-" for standard input.
struct BackupSource {
    let name: String

    var isStream: Bool { name == "-" || FilePath(name).isStream }

    /// Calls `body` with the path of a file that holds the snapshot.
    ///
    /// - Parameter scratch: the path prefix of the temporary directory to which a stream is saved.
    func withFile<Value>(scratch: FilePath, _ body: (String) throws(EngineError) -> Value) throws(EngineError) -> Value
    {
        guard isStream else { return try body(name) }
        let directory = try ScratchDirectory(scratch)
        defer { withExtendedLifetime(directory) {} }
        let (path, label) = (directory.path.appending("snapshot"), name == "-" ? "standard input" : name)
        try attempt("save \(label) in \(scratch.removingLastComponent())") { try save(to: path) }
        do throws(EngineError) {
            return try body(path.string)
        } catch {
            throw EngineError(error.kind, error.description.replacing(path.string, with: label))
        }
    }

    private func save(to path: FilePath) throws {
        let input = name == "-" ? FileDescriptor.standardInput : try FileDescriptor.open(name, .readOnly)
        let output = try FileDescriptor.open(
            path, .writeOnly, options: [.create, .exclusiveCreate], permissions: .ownerReadWrite)
        try output.closeAfter {
            var chunk = [UInt8](repeating: 0, count: 1 << 20)
            while case let count = try chunk.withUnsafeMutableBytes({ try input.read(into: $0) }), count > 0 {
                try output.writeAll(chunk[..<count])
            }
        }
    }
}

private func attempt<Value>(_ action: String, _ body: () throws -> Value) throws(EngineError) -> Value {
    do {
        return try body()
    } catch {
        throw EngineError(.directoryNotUsable, "cannot \(action): \(error)")
    }
}
