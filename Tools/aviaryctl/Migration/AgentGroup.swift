import CoreTypes
import ReplicaEngine

/// Why a move cannot continue.
struct MoveFailure: Error {
    let problems: [String]

    init(_ problems: [String]) { self.problems = problems }
    init(_ problem: String) { problems = [problem] }
}

/// The coordinator's connections to the agents of one system, in the order of their hosts.
final class AgentGroup<Agent: MigrationAgent> {
    let hosts: [String]
    private let reach: String
    private let options: HostOptions
    /// A connection is dropped at its first failure, so a response always belongs to the last request.
    private var connections: [String: (pipe: MessagePipe, process: ChildProcess)] = [:]
    /// Why each connection was last dropped.
    private var failures: [String: String] = [:]
    /// The connections that have broken after their agents had answered.
    private(set) var lostCount = 0

    /// A step may run a command and then wait for its effect.
    private var stepLimit: Duration { options.limit * 2 + MessagePipe.silenceMax * 3 }

    init(_ hosts: [String], reach: String, _ options: HostOptions) {
        self.hosts = hosts
        self.reach = reach
        self.options = options
    }

    /// Starts the agents that are not connected.
    func connect() throws(MoveFailure) {
        let missing = hosts.filter { connections[$0] == nil }
        for host in missing {
            do {
                let process = try ChildProcess(
                    shell: reach + " aviaryctl migrate-agent", host: host, isInteractive: true)
                connections[host] = (MessagePipe(input: process.socket, output: process.socket), process)
            } catch {
                throw MoveFailure("\(error)")
            }
        }
        let formerCount = lostCount
        defer { lostCount = formerCount }
        _ = try exchange(with: missing, limit: stepLimit) {
            AgentMessage(["release": Release.version, "role": Agent.role, "host": $0]).adding(
                "argument", options.arguments)
        }
    }

    /// Runs a step on all hosts at once, and waits for each of them even if another fails.
    ///
    /// - Parameter isUnbounded: whether the step's duration grows with the tree.
    @discardableResult
    func ask(_ step: Agent.Step, _ request: AgentMessage = AgentMessage(), isUnbounded: Bool = false)
        throws(MoveFailure)
        -> [AgentMessage]
    {
        try exchange(with: hosts, limit: isUnbounded ? nil : stepLimit) { _ in request.adding("step", [step.rawValue]) }
    }

    @discardableResult
    func ask(_ step: Agent.Step, on host: String, _ request: AgentMessage = AgentMessage()) throws(MoveFailure)
        -> AgentMessage
    {
        try exchange(with: [host], limit: stepLimit) { _ in request.adding("step", [step.rawValue]) }[0]
    }

    private func exchange(with hosts: [String], limit: Duration?, _ request: (String) -> AgentMessage)
        throws(MoveFailure) -> [AgentMessage]
    {
        var problems = hosts.filter { connections[$0] == nil }.map { failures[$0] ?? "\($0): not connected" }
        for host in hosts {
            do { try connections[host]?.pipe.send(request(host)) } catch { problems.append(drop(host, after: error)) }
        }
        var responses: [AgentMessage] = []
        for host in hosts {
            do {
                guard let response = try connections[host]?.pipe.receive(by: limit.map { .now + $0 }) else { continue }
                problems += response.values("failure").map { "\(host): \($0)" }
                if !response["ended"].isEmpty {
                    connections[host] = nil
                    failures[host] = problems.last
                }
                responses.append(response.adding("host", [host]))
            } catch {
                problems.append(drop(host, after: error))
            }
        }
        if !problems.isEmpty { throw MoveFailure(problems) }
        return responses
    }

    private func drop(_ host: String, after error: any Error) -> String {
        lostCount += 1
        let process = connections.removeValue(forKey: host)?.process
        process?.wait(for: .milliseconds(200))
        process?.kill()
        let output = process?.lastLines ?? ""
        let problem = "\(host): cannot reach aviaryctl there: \(error)" + (output.isEmpty ? "" : ": \(output)")
        failures[host] = problem
        return problem
    }
}
