import CoreTypes
import Gateway
import ReplicaEngine
import ZooKeeperWire

/// The four-letter words, in ZooKeeper's formats.
extension ZooKeeperServer {
    /// Returns nil if the response is a list, which `ListingQueue` produces.
    func answer(to word: FourLetterWord) -> String? {
        guard stopReason == nil, configuration.allows(word) else {
            return configuration.answerWithoutReplica(to: word)
        }
        if let answer = answerDuringOutage(to: word) { return answer }
        switch word {
        case .ruok, .envi: return configuration.answerWithoutReplica(to: word)
        case .conf: return configuration.answerWithoutReplica(to: word) + ensembleConfiguration()
        case .srvr: return heading + statisticsText()
        case .stat, .cons, .wchc, .wchp, .dump: return nil
        case .mntr: return monitor()
        case .isro: return readOnlyStatus
        case .dirs:
            let replica = replicaSummary()
            return "datadir_size: \(replica.storeByteCount)\nlogdir_size: \(replica.logByteCount)\n"
        case .wchs:
            let replica = replicaSummary()
            return "\(replica.watchingConnectionCount) connections watching \(replica.watchedPathCount) paths\n"
                + "Total watches:\(replica.watchCount)\n"
        case .crst:
            gateway.resetConnectionStatistics()
            return "Connection stats reset.\n"
        case .srst:
            gateway.statistics = ServerStatistics()
            return "Server stats reset.\n"
        }
    }

    /// Scripts take any mode or state as a sign of health, so a server that is not ready reports neither, as in ZooKeeper.
    /// The diagnosis follows ZooKeeper's sentence.
    private func answerDuringOutage(to word: FourLetterWord) -> String? {
        guard [.srvr, .stat, .mntr].contains(word), !isReadOnly, let outage else { return nil }
        return FourLetterWord.notServing + (word == .mntr ? monitor(hasState: false) : statisticsText(outage: outage))
    }

    /// The lines that `conf` adds for a member of a cluster. Solr's status page reads them.
    private func ensembleConfiguration() -> String {
        let replica = engine.options.replica
        guard let own = engine.options.cluster?.servers?[replica], let config = ConfigZnode(of: engine) else {
            return ""
        }
        return """
            initLimit=\(configuration.initLimit)
            syncLimit=\(configuration.syncLimit)
            electionPort=\(own.electionPort ?? own.member.peerPort)
            quorumPort=\(own.member.peerPort)
            peerType=\((engine.servers?[replica] ?? own).member.isObserver ? 1 : 0)
            membership:\u{20}
            \(config.text)

            """
    }

    func statisticsText(outage: HealthCondition? = nil) -> String {
        let replica = replicaSummary()
        let latency = statistics.latency
        return """
            Latency min/avg/max: \(latency.minMilliseconds)/\(latency.meanMilliseconds)/\(latency.maxMilliseconds)
            Received: \(statistics.received)
            Sent: \(statistics.sent)
            Connections: \(connections.count)
            Outstanding: \(outstandingCount)
            Zxid: \(hexadecimal(replica.zxid))
            \(outage.map { "Reason: \($0.kind.rawValue)" } ?? "Mode: \(serverState)")
            Node count: \(replica.znodeCount)

            """
    }

    var heading: String { "Zookeeper version: \(ServerConfiguration.versionLine)\n\(readOnlyBanner)" }
}

/// The four-letter words that need no replica.
extension ServerConfiguration {
    /// The version that the server reports. Clients parse the number to detect features, so it is the ZooKeeper release
    /// whose protocol is implemented, with Aviary's name as a suffix.
    static let versionLine = "3.9.4-aviary, built on 2025-08-19 19:53 UTC"

    /// Clients leave a read-only server only after another one has answered `isro`.
    func allows(_ word: FourLetterWord) -> Bool {
        fourLetterWords.contains(word) || word == .isro && allowsReadOnlyMode
    }

    /// The response while no replica is running, either before it opens or after it has stopped.
    func answerWithoutReplica(to word: FourLetterWord) -> String {
        guard allows(word) else { return FourLetterWord.refusal(of: word.rawValue) }
        switch word {
        case .ruok: return "imok"
        case .conf: return configurationText
        case .envi: return environmentText
        case .isro: return FourLetterWord.neitherReadOnlyNorWritable
        case .srvr, .stat, .mntr, .cons, .dirs, .wchs, .wchc, .wchp, .dump, .crst, .srst:
            return FourLetterWord.notServing
        }
    }

    private var configurationText: String {
        """
        clientPort=\(hasPlainPort ? clientPort : -1)
        secureClientPort=\(security.securePort ?? -1)
        dataDir=\(dataDirectory)
        dataLogDir=\(logDirectory)
        tickTime=\(tickTimeMilliseconds)
        maxClientCnxns=\(connectionsPerAddressMax)
        minSessionTimeout=\(sessionTimeoutMilliseconds.lowerBound)
        maxSessionTimeout=\(sessionTimeoutMilliseconds.upperBound)
        clientPortListenBacklog=\(listenBacklog)
        clientPortAddress=\(clientAddress)
        jute.maxbuffer=\(frameByteCountMax)
        serverId=\(serverNumber)

        """
    }

    private var environmentText: String {
        let pairs = [("zookeeper.version", Self.versionLine)] + environment.map { ($0.key, $0.value) }
        return "Environment:\n" + pairs.map { "\($0.0)=\($0.1)\n" }.joined()
    }
}
