import CoreTypes
import ReplicaEngine
internal import ZooKeeperServer

/// The keys of the directories, the client port, the storage and the cluster. Each is valid on its own.
enum GeneralSettings {
    static let keys = directories + clients + storage + cluster

    private static let directories: [ConfigurationKey] = [
        .honored(
            "dataDir", .text("the directory for the store, for example /var/lib/aviary") { $0.dataDirectory = $1 },
            note: "ZooKeeper's own files must be converted with `aviaryctl import-zookeeper`."),
        .honored("dataLogDir", .text("the directory for the transaction log") { $0.logDirectory = $1 }),
        .honored(
            "datadir.autocreate", .flag { $0.createsDirectories = $1 }.orProperty,
            note: "By default, a missing `dataDir` is an error."),
        .honored(
            "db.autocreate", .flag { $0.createsTree = $1 }.orProperty,
            note: "It also applies to a standalone server."),
    ]

    private static let clients: [ConfigurationKey] = [
        .honored(
            "clientPort",
            .entry { file, entry in
                guard let port = file.integer(entry, 0...65_535, "a port") else { return }
                (file.server.clientPort, file.clientPortLine) = (port, entry.line)
            }),
        .honored(
            "clientPortAddress",
            .entry { file, entry in
                guard let host = file.text(entry, "an address to listen on, for example 127.0.0.1") else { return }
                (file.server.clientAddress, file.clientAddressLine) = (hostWithoutBrackets(host), entry.line)
            }, note: "The default is 127.0.0.1, unless the cluster spans several machines."),
        .honored(
            "clientPortListenBacklog",
            .number(-1...65_535, "a number of connections") { $0.server.listenBacklog = $1 }.orProperty,
            note: "The default is 4096."),
        .honored(
            "tickTime",
            .number(1...3_600_000, "a number of milliseconds, for example 2000") {
                $0.server.tickTimeMilliseconds = $1
            },
            note: "Only sets the default bounds of session timeouts."),
        .honored("minSessionTimeout", timeout { $0.server.sessionTimeoutMillisecondsMin = $1 }),
        .honored("maxSessionTimeout", timeout { $0.server.sessionTimeoutMillisecondsMax = $1 }),
        .honored(
            "maxClientCnxns",
            .number(0...1_000_000, "a number of connections, 0 for no limit") {
                $0.server.connectionsPerAddressMax = $1
            }),
        .honored(
            "maxCnxns",
            .number(0...Limits.connectionCountMax, "a number of connections, 0 for the maximum") {
                $0.server.connectionCountMax = $1 == 0 ? Limits.connectionCountMax : $1
            }.orProperty, note: "Counts the plain and the secure port together."),
        .honored(
            "jute.maxbuffer", .entry(takeFrameByteCount).orProperty,
            note: "Limits requests, to at most 64 MiB. It does not limit responses."),
        .honored(
            "globalOutstandingLimit",
            .number(1...100_000_000, "a number of requests") { $0.server.outstandingRequestCountMax = $1 }.orProperty,
            note: "Applies to each server, not to the cluster."),
        .honored(
            "4lw.commands.whitelist", .entry(takeWords).orProperty,
            note: "The default is `ruok,srvr,stat,mntr,envi,isro,conf`."),
        .honored(
            "audit.enable", .flag { $0.server.isAudited = $1 }.orProperty,
            note: "The audit log goes to the server log, or to `aviary.auditFile`."),
        .own("aviary.linearizableReads", .flag { $0.server.readsAreLinearizable = $1 }),
        .own("aviary.clientLoops", .number(0...64, "a number of event loops") { $0.server.clientLoopCount = $1 }),
    ]

    private static let storage: [ConfigurationKey] = [
        .honored(
            "autopurge.snapRetainCount", .number(1...1_000_000, "a number of snapshots") { $0.snapshotCountKept = $1 }),
        .honored(
            "snapCount",
            .number(2...1_000_000_000, "a number of commands") { $0.commandsPerCheckpointMax = $1 }.orProperty,
            note: "The number of commands after which a checkpoint is written."),
        .honored("enforceQuota", .flag { $0.enforcesQuotas = $1 }.orProperty),
        .own(
            "aviary.recoveryWindowMinutes",
            .number(0...5_256_000, "a number of minutes, by default 1440") { $0.recoveryWindowMinutes = $1 }),
        .own(
            "aviary.recoveryWindowMegabytes",
            .number(1...1_048_576, "a number of megabytes") { $0.recoveryWindowMegabytes = $1 }),
        .own("aviary.reserveDiskSpace", .flag { $0.reservesDiskSpace = $1 }),
        .own(
            "aviary.zookeeperSessionPasswords",
            .flag { file, isEnabled in
                file.derivesSessionPasswords = isEnabled
                guard isEnabled else { return }
                file.warn(
                    0,
                    "aviary.zookeeperSessionPasswords lets anyone who knows a session's ID take it over, as in "
                        + "ZooKeeper; remove the setting when you no longer need to roll back")
            }),
        .own(
            "aviary.groupWaitMicroseconds",
            .number(0...5_000_000, "a number of microseconds") { $0.groupWaitMicroseconds = $1 }),
        .own(
            "aviary.peerLogMegabytes",
            .number(0...1_048_576, "a number of megabytes, by default 512") { $0.peerLogMegabytes = $1 }),
        .own(
            "aviary.snapshotMegabytes",
            .number(1...1_048_576, "a number of megabytes, by default 256") { $0.snapshotMegabytes = $1 }),
        .own(
            "aviary.storeGigabytes",
            .number(1...65_536, "a number of gigabytes, by default 1024") { $0.storeGigabytes = $1 }),
        .own(
            "aviary.feedRetentionMinutes",
            .number(0...52_560_000, "a number of minutes") { $0.feedRetentionMinutes = $1 }),
        .own(
            "aviary.feedRetentionMegabytes",
            .number(1...1_048_576, "a number of megabytes") { $0.feedRetentionMegabytes = $1 }),
        .own(
            "aviary.archiveDir",
            .text("the directory for archived transaction log segments") { $0.archiveDirectory = $1 }),
        .own(
            "aviary.archiveIntervalSeconds",
            .number(1...86_400, "a number of seconds, by default 60") { $0.archiveIntervalSeconds = $1 }),
        .own(
            "aviary.archiveRetentionDays",
            .number(0...36_500, "a number of days, by default 0 for no limit") { $0.archiveRetentionDays = $1 }),
    ]

    private static let cluster: [ConfigurationKey] = [
        .honored(
            "server.*", .entry(takeServer).orDynamicFile, note: "All traffic between servers uses the first port."),
        .honored("dynamicConfigFile", .text("the file with the server.N lines") { $0.dynamicConfigurationFile = $1 }),
        .honored("reconfigEnabled", .flag { $0.server.isReconfigurable = $1 }),
        .honored("standaloneEnabled", .flag { $0.server.voterCountMin = $1 ? 2 : 1 }),
        .honored(
            "quorumListenOnAllIPs", .flag { $0.listensForPeersEverywhere = $1 },
            note: "A server whose own host is a loopback address keeps listening on that address."),
        // As in ZooKeeper, an invalid value selects the default.
        .honored(
            "electionPortBindRetry",
            .entry { $0.peerListenRetryCount = Int($1.value).flatMap { count in count >= 0 ? count : nil } }.orProperty,
            note:
                "The seconds for which a start waits for the server's own host name. The default is 60; 0 is no limit."),
        .own("aviary.peerSecretFile", .text("the path of the peer secret file") { $0.peerSecretFile = $1 }),
        .own(
            "aviary.acceptedPeerSecretFile",
            .text("the path of a second peer secret file") { $0.acceptedPeerSecretFile = $1 }),
        .own("aviary.holdUpgrades", .flag { $0.holdsUpgrades = $1 }),
        .own(
            "\(ClusterPolicy.groupPrefix)* \(ClusterPolicy.leadersKey) \(ClusterPolicy.neverLeadKey) "
                + ClusterPolicy.leaseKey, .entry(takePolicy).orDynamicFile),
    ]

    /// -1 selects the default, as in ZooKeeper.
    private static func timeout(_ store: @escaping LineReader.Store<Int?>) -> LineReader {
        .entry { file, entry in
            guard let value = file.integer(entry, -1...86_400_000, "a number of milliseconds") else { return }
            if value != 0 {
                store(&file, value == -1 ? nil : value)
            } else if entry.value == "0" {
                file.refuse(entry.line, "\(entry.key)=0 would expire every session immediately; remove the line")
            }
        }
    }

    /// Parses `jute.maxbuffer`. A value above the maximum is only a warning, because operators usually raise it for
    /// responses with long child lists, and Aviary does not limit the size of responses.
    private static func takeFrameByteCount(_ file: inout ConfigurationFile, _ entry: PropertiesText.Entry) {
        let range = ServerConfiguration.frameByteCountRange
        guard
            let value = file.integer(entry, range.lowerBound...Int(Int32.max), "a number of bytes, by default 1048575")
        else { return }
        if value > range.upperBound {
            file.warn(
                entry.line,
                """
                \(entry.key)=\(entry.value) exceeds the maximum: requests are limited to \(range.upperBound) \
                bytes; responses have no limit
                """
            )
        }
        file.server.frameByteCountMax = min(value, range.upperBound)
    }

    private static func takeWords(_ file: inout ConfigurationFile, _ entry: PropertiesText.Entry) {
        // `srvr` is always enabled, because ZooKeeper's own tools need it.
        var words = [FourLetterWord.srvr]
        for part in entry.value.split(separator: ",") {
            let name = part.filter { !$0.isWhitespace }
            if name == "*" {
                words = FourLetterWord.allCases
            } else if let word = FourLetterWord(rawValue: name) {
                words.append(word)
            } else if FourLetterWord.unsupported.contains(name) {
                file.warn(entry.line, "the four-letter word \(name) is not supported")
            } else if !name.isEmpty {
                file.warn(
                    entry.line,
                    "\(entry.key): ignoring unknown four-letter word \(name); valid words are "
                        + FourLetterWord.allCases.map(\.rawValue).joined(separator: ", ") + ", and * for all of them")
            }
        }
        file.server.fourLetterWords = FourLetterWordSet(words)
    }

    private static func takeServer(_ file: inout ConfigurationFile, _ entry: PropertiesText.Entry) {
        let number = String(ConfigurationKey.name(of: entry.key).trimmingPrefix("server."))
        do throws(ServerEntryError) {
            file.servers.append(
                try ServerEntry(number: number, value: entry.value, file: file.source, line: entry.line))
        } catch {
            file.refuse(entry.line, "\(entry.key)=\(entry.value): \(error.text)")
        }
    }

    private static func takePolicy(_ file: inout ConfigurationFile, _ entry: PropertiesText.Entry) {
        do throws(ServerEntryError) {
            try file.policy.set(entry.key, to: entry.value)
        } catch {
            file.refuse(entry.line, error.text)
        }
    }
}
