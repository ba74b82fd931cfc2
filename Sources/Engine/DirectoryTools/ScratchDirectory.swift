internal import CoreTypes
internal import PosixIO
package import ReplicaDirectory
package import SystemPackage

/// A uniquely named temporary directory, which is removed when this object is released.
package final class ScratchDirectory: Sendable {
    package let path: FilePath
    private let fileSystem = RealFileSystem()

    /// - Parameter beginning: the path prefix, to which a random suffix is appended.
    package init(_ beginning: FilePath) throws(EngineError) {
        var random = SystemRandomNumberGenerator()
        path = FilePath("\(beginning)-\(Identifier128(using: &random))")
        TemporaryFiles.add(path)
        do throws(FileError) {
            try fileSystem.createDirectories(path)
        } catch {
            throw EngineError(file: error, purpose: "cannot create a temporary directory")
        }
    }

    deinit {
        TemporaryFiles.remove(path)
    }

    /// Removes the directory's contents.
    package func empty() throws(EngineError) {
        try EngineError.ofFiles("cannot remove the temporary files") { () throws(FileError) in
            try fileSystem.removeContents(of: path)
        }
    }
}
