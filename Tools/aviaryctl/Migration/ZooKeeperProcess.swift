import ConfigurationParser
import Glibc
import PosixIO
import SystemPackage

/// The Java process that runs on a ZooKeeper data directory. Root on a host also finds those in containers.
struct ZooKeeperProcess {
    let id: String
    let properties: [SystemProperty]

    static func find(on dataDirectory: String) -> ZooKeeperProcess? {
        guard let directory = status(of: dataDirectory + "/version-2") else { return nil }
        for id in (try? RealFileSystem().list("/proc")) ?? [] where Int(id) != nil {
            // Another user's process must not be able to pose as ZooKeeper.
            guard let owner = status(of: "/proc/\(id)")?.st_uid, owner == 0 || owner == directory.st_uid,
                let bytes = try? InputFile.bytes(of: "/proc/\(id)/cmdline")
            else { continue }
            let words = bytes.split(separator: 0).map { String(decoding: $0, as: UTF8.self) }
            func resolved(_ path: String) -> String { "/proc/\(id)/" + (path.hasPrefix("/") ? "root" : "cwd/") + path }
            guard words.first?.hasSuffix("java") == true,
                let config = words.drop(while: { !$0.hasPrefix("org.apache.zookeeper.server.") }).dropFirst().first,
                let path = ZooKeeperConfiguration.dataDirectory(in: resolved(config)),
                let found = status(of: resolved(path) + "/version-2"),
                found.st_dev == directory.st_dev, found.st_ino == directory.st_ino
            else { continue }
            let flags = words.filter { $0.hasPrefix("-D") }
            return ZooKeeperProcess(
                id: id,
                properties: inherited(by: id)
                    + flags.map { SystemProperty(String($0.dropFirst(2)), source: "process \(id)") })
        }
        return nil
    }

    private static func inherited(by id: String) -> [SystemProperty] {
        ((try? InputFile.bytes(of: "/proc/\(id)/environ")) ?? []).split(separator: 0).flatMap { bytes in
            let variable = SystemProperty(String(decoding: bytes, as: UTF8.self), source: "")
            let isRead = ["JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS"].contains(variable.name)
            return SystemProperty.all(in: isRead ? variable.value : "", source: variable.name)
        }
    }

    private static func status(of path: String) -> stat? {
        var status = stat()
        return stat(path, &status) == 0 ? status : nil
    }
}
