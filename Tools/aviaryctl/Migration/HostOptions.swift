import ArgumentParser
import ReplicaEngine

/// The options of `aviaryctl migrate` that its agents use.
struct HostOptions: ParsableArguments {
    @Option(help: ArgumentHelp("ZooKeeper's configuration.", valueName: "zoo.cfg"))
    var zookeeperConfig = "/etc/zookeeper/conf/zoo.cfg"
    @Option(help: ArgumentHelp("Aviary's configuration.", valueName: "zoo.cfg"))
    var aviaryConfig = "/etc/aviary/zoo.cfg"
    /// `--now` has no effect on Debian's service, which is an init script.
    @Option(help: ArgumentHelp("Stops ZooKeeper.", valueName: "command"))
    var stopZookeeper = "systemctl disable zookeeper && systemctl stop zookeeper"
    @Option(help: ArgumentHelp("Starts ZooKeeper after a failure, and returns.", valueName: "command"))
    var startZookeeper = "systemctl enable zookeeper && systemctl start zookeeper"
    @Option(help: ArgumentHelp("Starts Aviary, and returns.", valueName: "command"))
    var startAviary = "systemctl enable --now aviary"
    @Option(help: ArgumentHelp("Stops Aviary, and succeeds if it is not running.", valueName: "command"))
    var stopAviary = "systemctl disable --now aviary"
    @Option(help: ArgumentHelp("How long a command, a start or a disconnected import may take.", valueName: "seconds"))
    var timeout = 30
    @OptionGroup var zooKeeper: ZooKeeperOptions

    var limit: Duration { .seconds(timeout) }

    /// The same options, for an agent.
    var arguments: [String] {
        [
            "--zookeeper-config=\(zookeeperConfig)", "--aviary-config=\(aviaryConfig)",
            "--stop-zookeeper=\(stopZookeeper)", "--start-zookeeper=\(startZookeeper)",
            "--start-aviary=\(startAviary)", "--stop-aviary=\(stopAviary)", "--timeout=\(timeout)",
        ] + zooKeeper.arguments
    }

    func validate() throws {
        guard (1...86_400).contains(timeout) else { throw ValidationError("--timeout must be from 1 to 86400") }
        let values = [zookeeperConfig, aviaryConfig, stopZookeeper, startZookeeper, startAviary, stopAviary]
        if (values + zooKeeper.arguments).contains(where: { $0.isEmpty || $0.contains(where: \.isNewline) }) {
            throw ValidationError("each command and path must be one line that is not empty")
        }
    }
}

/// Runs the operator's commands on an agent's host.
struct HostShell {
    let host: String
    let limit: Duration

    @discardableResult
    func run(_ command: String) throws -> String {
        try ChildProcess(shell: command, host: host).finish("\"\(command)\"", within: limit)
    }

    /// Checks a command's syntax and its first program, without running it.
    func check(_ command: String) throws {
        try ChildProcess(["sh", "-n", "-c", command]).finish("the syntax check of \"\(command)\"", within: limit)
        guard let program = command.split(separator: " ").first,
            program.allSatisfy({ $0.isLetter || $0.isNumber || "/._-".contains($0) }),
            (try? run("command -v \(program)")) == nil
        else { return }
        throw EngineError(
            .stopped, "cannot run \"\(command)\": \(program) is not installed; see aviaryctl migrate --help")
    }
}
