import Glibc

/// Deletes ZooKeeper's obsolete snapshots and logs. Its own purge runs at most hourly, and a volume fills in minutes.
enum ZooKeeperPurge {
    /// A snapshot ends with the string "/".
    private static let seal: [UInt8] = [0, 0, 0, 1, UInt8(ascii: "/")]

    /// Purges every replica once. Does nothing unless this tool started the server as a ZooKeeper.
    static func run(on server: MeasuredServer) {
        for folder in folders(of: server) { purge(folder) }
    }

    /// Purges every replica once a second, until the thread is joined.
    static func start(on server: MeasuredServer) throws -> WorkerThread<Void> {
        let folders = folders(of: server)
        return try WorkerThread { stop in
            while !stop.isRaised {
                for folder in folders { purge(folder) }
                sleep(1)
            }
        }
    }

    private static func folders(of server: MeasuredServer) -> [String] {
        server.recipe.isZooKeeper ? server.addresses.indices.map { "\(server.dataDirectory($0))/version-2" } : []
    }

    /// Keeps the newest complete snapshot, the log that contains its zxid, and all later files.
    private static func purge(_ folder: String) {
        let snapshots = files("snapshot.", in: folder)
        guard let kept = snapshots.last(where: { isComplete($0.path) }) else { return }
        for file in snapshots where file.zxid < kept.zxid { unlink(file.path) }
        for file in files("log.", in: folder).filter({ $0.zxid <= kept.zxid }).dropLast() { unlink(file.path) }
    }

    private static func files(_ prefix: String, in folder: String) -> [(zxid: UInt64, path: String)] {
        let names = ScratchDirectory.names(in: folder).filter { $0.hasPrefix(prefix) }
        let files = names.compactMap { name in
            UInt64(name.dropFirst(prefix.count), radix: 16).map { (zxid: $0, path: "\(folder)/\(name)") }
        }
        return files.sorted { $0.zxid < $1.zxid }
    }

    private static func isComplete(_ path: String) -> Bool {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return false }
        defer { close(file) }
        var end = [UInt8](repeating: 0, count: seal.count)
        return pread(file, &end, seal.count, lseek(file, 0, SEEK_END) - seal.count) == seal.count && end == seal
    }
}
