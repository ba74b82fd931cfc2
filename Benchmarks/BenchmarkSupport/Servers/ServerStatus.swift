/// A server's own description. Its values are nil if the server has no role or answers no four-letter words.
struct ServerStatus {
    /// `leader`, `follower`, `observer`, `standalone` or `read-only`.
    let role: String?
    let version: String?

    var isZooKeeper: Bool { version?.contains("aviary") == false }

    /// Parses the output of `srvr` or `mntr`.
    init(_ text: String) {
        func value(_ keys: String...) -> String? {
            keys.compactMap { TextFile.value($0, in: text) }.first.map(String.init)
        }
        role = value("Mode: ", "zk_server_state\t")
        version = value("Zookeeper version: ", "zk_version\t")
    }

    /// Prefers `srvr`, which ZooKeeper always enables.
    init(at address: ServerAddress) {
        self.init((try? SimpleClient.ask(address, word: "srvr")) ?? "")
        if role == nil { self = ServerStatus((try? SimpleClient.ask(address, word: "mntr")) ?? "") }
    }
}
