import ConfigurationParser
import Glibc
import PosixIO
import ReplicaEngine
import SystemPackage

/// The effective settings of the local Aviary server, according to `aviaryd --check`.
struct AviarySettings {
    let command: [String]
    let behavior: ClientBehavior

    init(_ config: String) throws {
        let sibling = FilePath(ChildProcess.ownProgram).removingLastComponent().appending("aviaryd").string
        let program = access(sibling, X_OK) == 0 ? sibling : "aviaryd"
        // In this environment, those variables describe ZooKeeper. The data directory gets its tree from the import.
        command = [
            "env", "-u", "JVMFLAGS", "-u", "SERVER_JVMFLAGS", program, "--check", "--config=\(config)",
            "-Dzookeeper.db.autocreate=true",
        ]
        let output = try ChildProcess(command + ["--log-level=error"]).finish("aviaryd --check", within: .seconds(60))
        behavior = ClientBehavior(lines: output.split(separator: "\n").map(String.init))
    }

    var dataDirectory: String { behavior["dataDir"] ?? "" }
    var logDirectory: String? { behavior["dataLogDir"] }
    var servers: [ServerEntry] { behavior.lines.compactMap(ServerEntry.init(line:)) }

    func values(_ name: String) -> [String] {
        behavior.lines.filter { $0.hasPrefix(name + "=") }.map { String($0.dropFirst(name.count + 1)) }
    }

    var clientAddresses: [(host: String, port: Int)] {
        values("listen").compactMap { line in
            guard let colon = line.lastIndex(of: ":"), let port = Int(line[colon...].dropFirst()) else { return nil }
            return (String(line[..<colon]), port)
        }
    }
}

extension ServerEntry {
    /// Parses `text`; nil for any other line.
    init?(line: String) {
        let parts = line.trimmingPrefix("server.").split(separator: "=", maxSplits: 1).map(String.init)
        guard line.hasPrefix("server."), parts.count == 2 else { return nil }
        try? self.init(number: parts[0], value: parts[1], file: "", line: 1)
    }
}
