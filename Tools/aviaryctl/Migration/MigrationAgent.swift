import ArgumentParser
import CoreTypes
import Glibc
import PosixIO
import ReplicaEngine
import SystemPackage

/// The part of `aviaryctl migrate` that runs on a host, for one server.
protocol MigrationAgent: AnyObject {
    associatedtype Step: RawRepresentable<String>

    static var role: String { get }

    init(_ options: HostOptions, host: String) async throws
    func perform(_ step: Step, _ request: AgentMessage) async throws -> AgentMessage
}

extension MigrationAgent {
    /// Equal for two agents whose servers compete for ports.
    var network: String {
        var namespace = stat()
        stat("/proc/self/ns/net", &namespace)
        let boot = (try? InputFile.bytes(of: "/proc/sys/kernel/random/boot_id")) ?? []
        return "\(namespace.st_ino) " + String(decoding: boot, as: UTF8.self)
    }

    /// Excludes other moves for as long as the agent lives. Outlasts an agent whose coordinator has vanished.
    static func lock(_ folder: FilePath) async throws -> any DirectoryLock {
        let end = ContinuousClock.now + MessagePipe.silenceMax + .seconds(2)
        while .now < end {
            do throws(DirectoryLockError) { return try RealFileSystem().lockDirectoryItself(folder) } catch {
                guard case .inUse = error else { throw error }
            }
            try await Task.sleep(for: .milliseconds(50))
        }
        throw EngineError(
            .stopped, "\(folder) is locked by another aviaryctl migrate; wait for it, and list each host only once")
    }

    fileprivate static func serve(_ greeting: AgentMessage, on pipe: MessagePipe) async throws {
        let agent = try await Self(HostOptions.parse(greeting.values("argument")), host: greeting["host"])
        try pipe.send(AgentMessage())
        while let request = try? pipe.receive(), let step = Step(rawValue: request["step"]) {
            let response: AgentMessage
            do { response = try await agent.perform(step, request) } catch {
                response = AgentMessage(["failure": "\(error)"])
            }
            try pipe.send(response)
        }
    }
}

struct MigrationAgentCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "migrate-agent", abstract: "Execute the steps of aviaryctl migrate on this host.",
        shouldDisplay: false)

    func run() async throws {
        // A step must end even if the connection breaks.
        signal(SIGHUP, SIG_IGN)
        let pipe = MessagePipe(input: STDIN_FILENO, output: STDOUT_FILENO)
        let greeting = try pipe.receive()
        do {
            guard greeting["release"] == Release.version else {
                throw EngineError(.stopped, "aviaryctl has version \(Release.version); install \(greeting["release"])")
            }
            if greeting["role"] == ZooKeeperAgent.role {
                try await ZooKeeperAgent.serve(greeting, on: pipe)
            } else {
                try await AviaryAgent.serve(greeting, on: pipe)
            }
        } catch {
            try pipe.send(AgentMessage(["failure": "\(error)", "ended": true]))
        }
    }
}
