/// A server's own description. Its values are nil if the server has no role or answers no four-letter words.
struct ServerStatus {
    /// `leader`, `follower`, `observer`, `standalone` or `read-only`.
    let role: String?
    let version: String?

    var isZooKeeper: Bool { version?.contains("aviary") == false }

    /// Aviary's own release if `mntr` reports it, because its `version` is that of the ZooKeeper protocol.
    func release(at address: ServerAddress) -> String? {
        let metrics = isZooKeeper ? "" : (try? SimpleClient.ask(address, word: "mntr")) ?? ""
        return TextFile.value("zk_release\t", in: metrics).map { "Aviary \($0)" } ?? version
    }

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
