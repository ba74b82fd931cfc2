import ConfigurationParser
import Glibc
import PosixIO
import ReplicaEngine
import SystemPackage
import ZooKeeperServer

/// Checks that the systemd unit `aviary` would run the server that the rehearsal has checked. It changes nothing.
struct ServiceUnit {
    private let properties: [String]

    /// Returns nil if the start command does not start that unit.
    init?(startedBy command: String, _ shell: HostShell) {
        let words = command.split(separator: " ")
        guard words.first == "systemctl", ["aviary", "aviary.service"].contains(words.last) else { return nil }
        let names = "ActiveState,ExecStart,ProtectSystem,ProtectHome,PrivateTmp,ReadWritePaths"
        let output = (try? shell.run("systemctl show --property=\(names) aviary")) ?? ""
        properties = output.split(separator: "\n").map(String.init)
    }

    private func words(of name: String) -> [String] {
        properties.filter { $0.hasPrefix(name + "=") }.flatMap { $0.dropFirst(name.count + 1).split(separator: " ") }
            .map(String.init)
    }

    /// - Parameter config: the file that the rehearsal has checked.
    func check(config: String, _ settings: AviarySettings) throws {
        if words(of: "ActiveState") == ["active"] {
            throw EngineError(
                .stopped,
                "the unit aviary is running already; stop it if it serves nothing, or give the commands of another service "
                    + "with --start-aviary and --stop-aviary")
        }
        let arguments = words(of: "ExecStart").flatMap { $0.split(separator: "=", maxSplits: 1) }
        if let used = arguments.drop(while: { $0 != "--config" }).dropFirst().first,
            resolvedPath(String(used)) != resolvedPath(config)
        {
            throw EngineError(
                .stopped,
                "the unit aviary reads \(used), not \(config); put the settings there, and pass it as --aviary-config")
        }
        try requireVisible([config] + absolutePaths(in: config))
        try requireWritable(settings.values("writes"))
    }

    private func absolutePaths(in config: String) -> [String] {
        let values = try? ConfigurationFile.values(in: InputFile.bytes(of: config), file: config)
        return values?.filter { $0.hasPrefix("/") } ?? []
    }

    private func requireVisible(_ paths: [String]) throws {
        var hidden: [FilePath] = []
        if ["yes", "tmpfs"].contains(words(of: "ProtectHome").first) { hidden += ["/home", "/root", "/run/user"] }
        if words(of: "PrivateTmp") == ["yes"] { hidden += ["/tmp", "/var/tmp"] }
        for path in paths {
            guard
                let folder = hidden.first(where: {
                    FilePath(path).starts(with: $0) || resolvedPath(path).starts(with: $0)
                })
            else { continue }
            throw EngineError(
                .stopped,
                "the unit aviary cannot read \(path), because it hides \(folder); move the file, such as to /etc/aviary"
            )
        }
    }

    private func requireWritable(_ paths: [String]) throws {
        guard words(of: "ProtectSystem") == ["strict"] else { return }
        let allowed = words(of: "ReadWritePaths").map { String($0.drop { "-+".contains($0) }) } + ["/var/lib/aviary"]
        for path in paths where !allowed.contains(where: { FilePath(path).starts(with: FilePath($0)) }) {
            throw EngineError(
                .stopped,
                "the unit aviary may not write \(path); run systemctl edit aviary, and add it to ReadWritePaths")
        }
    }
}

/// The path without symbolic links, or unchanged if it does not exist.
func resolvedPath(_ path: String) -> FilePath {
    let resolved = realpath(path, nil)
    defer { free(resolved) }
    return FilePath(resolved.map { String(cString: $0) } ?? path)
}
