import CoreTypes
import PosixIO
import ReplicaEngine
package import SystemPackage

/// A file beside the configuration, which shows that a server configured as the only voter belongs to a larger cluster.
/// It outlives the data directory, and keeps an empty one from founding the cluster again.
///
/// Only the file's presence counts. The article *Bootstrap* has the format.
package struct ClusterRecord: Equatable, Sendable {
    package let path: FilePath

    /// - Parameter configuration: an absolute path.
    package init(beside configuration: FilePath) { path = FilePath(configuration.string + ".cluster") }

    /// True also if the check fails.
    package var exists: Bool { (try? RealFileSystem().exists(path)) != false }

    /// Durable on return.
    func write(_ servers: ServerList, of cluster: ClusterID) throws(FileError) {
        let head =
            "# This server is a member of cluster \(cluster.value). While this file exists, it begins no empty tree alone."
        let bytes = Array(([head] + servers.servers.map(\.text)).map { $0 + "\n" }.joined().utf8)
        try RealFileSystem().replaceFile(path, with: bytes.span.bytes)
    }

    /// Throws if `write` would fail for lack of a permission.
    func checkWritable() throws(FileError) {
        let probe = FilePath(path.string + ".probe")
        try RealFileSystem().replaceFile(probe, with: RawSpan())
        try RealFileSystem().remove(probe)
    }
}
