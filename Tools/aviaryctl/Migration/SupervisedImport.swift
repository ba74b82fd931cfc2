import ControlSocket
import CoreTypes
import Glibc
import PosixIO
import ReplicaEngine
import SystemPackage

/// The `import-zookeeper --follow` of one directory: the operator's if that runs, and otherwise one that ends with
/// this process.
final class SupervisedImport {
    private let settings: AviarySettings
    private let new: NewDirectory
    private let limit: Duration
    private var process: ChildProcess?
    private let fileSystem = RealFileSystem()

    init(_ settings: AviarySettings, limit: Duration) {
        self.limit = limit
        self.settings = settings
        new = NewDirectory(settings.dataDirectory, logDirectory: settings.logDirectory)
    }

    /// - Parameter request: its body is a `zoo.cfg`, for a machine that has none of ZooKeeper's.
    func start(_ options: HostOptions, _ request: AgentMessage) async throws {
        if (try? await ask("status")) != nil { return }
        var config = options.zookeeperConfig
        if access(config, F_OK) != 0 {
            guard request["obstacle"].isEmpty else {
                throw EngineError(.stopped, "\(config) does not exist: \(request["obstacle"])")
            }
            config = new.migrationPath.appending("zoo.cfg").string
            let bytes = request.body
            try fileSystem.replaceFile(FilePath(config), with: bytes.span.bytes)
        }
        var words =
            [ChildProcess.ownProgram, "import-zookeeper", "--follow", "--supervised"] + options.zooKeeper.arguments
        if let path = settings.logDirectory { words.append("--log-dir=\(path)") }
        let process = try ChildProcess(words + ["--", config, settings.dataDirectory])
        self.process = process
        try await retrying(for: options.limit) { if !process.wait(for: .zero) { _ = try await ask("status") } }
    }

    func stop() { process.take()?.kill() }

    /// Waits for the copy to reach the request's zxid.
    func rehearse(_ request: AgentMessage) async throws -> AgentMessage {
        let end = ContinuousClock.now + limit
        while .now < end {
            let response = try await ask("rehearse", ["zxid": request["zxid"]], tails: request.body)
            if !response["fingerprint"].isEmpty { return response }
            try await Task.sleep(for: .milliseconds(50))
        }
        throw EngineError(.stopped, "the copy does not catch up: \(try await ask("status")["line"])")
    }

    func ask(
        _ command: String, _ fields: KeyValuePairs<String, any CustomStringConvertible> = [:], tails: [UInt8] = []
    ) async throws -> AgentMessage {
        let file = new.followPath.appending("tails")
        defer { try? fileSystem.remove(file) }
        if !tails.isEmpty {
            try fileSystem.open(file, [.write, .create]).write(tails.span.bytes, at: 0)
            fileSystem.inheritOwner(at: file, from: new.followPath)
        }
        let request = AgentMessage(fields).adding("command", [command]).adding("tails", ["tails"])
        let response: ControlMessage
        do {
            response = try await ControlClient.ask(
                request.head, in: new.followPath.string, within: command == "check" ? .seconds(86_400) : limit)
        } catch let error as ControlClient.NoServer {
            if process?.wait(for: .milliseconds(200)) == true { try process?.finish("the import", within: .zero) }
            throw EngineError(.stopped, "the import does not respond: \(error.reason)")
        }
        if let failure = response["failure"] { throw EngineError(.stopped, failure) }
        return AgentMessage(response)
    }
}
