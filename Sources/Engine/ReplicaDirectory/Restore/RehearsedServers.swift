internal import PosixIO
package import SystemPackage

/// The servers with which `aviaryctl migrate` has rehearsed a copy's first start. Copies that start with other servers would serve
/// separate trees. The article *Migrate* has the format.
package struct RehearsedServers {
    private let directory: FilePath
    private let fileSystem = RealFileSystem()

    private var path: FilePath { directory.appending("migration/servers") }

    package init(in directory: FilePath) { self.directory = directory }

    private static func text(of servers: [ServerEntry]) -> String {
        let names = servers.map { "\($0.member.id)" + ($0.member.isObserver ? ":observer" : "") }
        // A sole server has the only tree in either mode.
        return names.count <= 1 ? "standalone" : names.joined(separator: ",")
    }

    /// Durable on return.
    ///
    /// - Parameter servers: in the order of their IDs; empty for a standalone server.
    package func write(_ servers: [ServerEntry]) throws(EngineError) {
        let bytes = Array("\(Self.text(of: servers))\n".utf8)
        do throws(FileError) { try unsafe fileSystem.replaceFile(path, with: bytes.span.bytes) } catch {
            throw EngineError(file: error, purpose: "cannot record the rehearsed servers")
        }
        fileSystem.inheritOwner(at: path, from: directory)
    }

    func remove() { try? fileSystem.remove(path) }

    /// Why a copy that has not served yet must not start with these servers; nil if it may.
    package func refusal(of servers: [ServerEntry]) -> String? {
        guard case .restored? = try? DataDirectory.state(in: directory, fileSystem),
            (try? fileSystem.exists(path)) == true
        else { return nil }
        let bytes = (try? fileSystem.readFile(path, byteCountMax: 4_096)) ?? []
        let rehearsed = String(decoding: bytes.dropLast(), as: UTF8.self)
        guard rehearsed != Self.text(of: servers) else { return nil }
        return
            "\(directory): aviaryctl migrate prepared this copy for the servers [\(rehearsed)], but the configuration has "
            + "[\(Self.text(of: servers))]; start the service with the file that you gave as --aviary-config, or delete \(path) "
            + "if you have changed the servers on purpose"
    }
}
