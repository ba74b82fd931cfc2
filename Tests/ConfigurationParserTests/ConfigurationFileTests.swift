import CoreTypes
import ReplicaEngine
import Testing

@testable import ConfigurationParser
@testable import ZooKeeperServer

@Suite("zoo.cfg")
struct ConfigurationFileTests {
    private func read(_ text: String) throws -> ConfigurationFile {
        try ConfigurationFile(parsing: text, file: "zoo.cfg")
    }

    /// The error messages for a file, one per problem.
    private func problems(_ text: String) -> [String] {
        do { _ = try ConfigurationFile(parsing: text, file: "zoo.cfg") } catch {
            return error.problems.map(\.description)
        }
        return []
    }

    @Test("the archive's interval and retention are read and validated")
    func archive() throws {
        let file = try read("aviary.archiveIntervalSeconds=5\naviary.archiveRetentionDays=30")
        #expect(file.archiveIntervalSeconds == 5 && file.archiveRetentionDays == 30)
        #expect(problems("aviary.archiveIntervalSeconds=0\naviary.archiveRetentionDays=-1").count == 2)
    }

    @Test("ZooKeeper's sample file is accepted, with warnings for the ignored keys")
    func sample() throws {
        let file = try read(
            """
            # The number of milliseconds of each tick
            tickTime=2000
            initLimit=10
            syncLimit=5
            dataDir=/tmp/zookeeper
            # the port at which the clients will connect
            clientPort=2181
            #maxClientCnxns=60
            autopurge.snapRetainCount=3
            autopurge.purgeInterval=1
            4lw.commands.whitelist=*
            """)
        #expect(file.dataDirectory == "/tmp/zookeeper" && file.logDirectory == nil)
        #expect(file.server.clientPort == 2181)
        #expect(file.server.sessionTimeoutMilliseconds == 4_000...40_000)
        #expect(file.server.clientAddress == "127.0.0.1", "only this machine, unless the file says otherwise")
        #expect(file.server.fourLetterWords == .all)
        #expect(file.snapshotCountKept == 3)
        #expect(file.warnings.map(\.line) == [3, 4, 10])
        #expect(file.warnings[0].description.hasPrefix("zoo.cfg:3: ignoring initLimit: "))
    }

    @Test("the basic keys are applied")
    func everyKey() throws {
        let file = try read(
            """
            dataDir=/data
            dataLogDir : /log
            clientPort=0
            clientPortAddress = ::1
            clientPortListenBacklog=7
            tickTime=100
            minSessionTimeout=-1
            maxSessionTimeout=60000
            maxClientCnxns=0
            maxCnxns=12
            jute.maxbuffer=0x3fffff
            globalOutstandingLimit=500
            4lw.commands.whitelist=ruok, mntr
            DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=
            autopurge.snapRetainCount=5
            snapCount=1000
            """)
        var expected = ServerConfiguration()
        expected.clientPort = 0
        expected.clientAddress = "::1"
        expected.listenBacklog = 7
        expected.tickTimeMilliseconds = 100
        expected.sessionTimeoutMillisecondsMax = 60_000
        expected.connectionsPerAddressMax = 0
        expected.connectionCountMax = 12
        expected.frameByteCountMax = 4_194_303
        expected.outstandingRequestCountMax = 500
        expected.fourLetterWords = FourLetterWordSet([.ruok, .srvr, .mntr])
        expected.security.digest.superIdentity = "super:D/InIHSb7yEEbrWz8b9l71RjZJU="
        expected.administration = .init(address: "127.0.0.1", port: 8_080)
        #expect(file.server == expected)
        #expect(file.server.sessionTimeoutMilliseconds == 200...60_000)
        #expect(file.logDirectory == "/log" && file.snapshotCountKept == 5 && file.commandsPerCheckpointMax == 1_000)
        #expect(file.warnings.isEmpty && file.clientAddressLine == 4)
    }

    @Test("the zookeeper. prefix is optional, and the last value of a repeated key wins")
    func prefixAndRepetition() throws {
        let file = try read("zookeeper.jute.maxbuffer=2048\ntickTime=1\ntickTime=5")
        #expect(file.server.frameByteCountMax == 2_048 && file.server.tickTimeMilliseconds == 5)
        #expect(
            file.warnings.map(\.description) == ["zoo.cfg:3: tickTime is already set on line 2; this line overrides it"]
        )
    }

    @Test("the warning for an unknown key lists the known keys")
    func unknownKey() throws {
        let warning = try #require(try read("tickTimes=2000").warnings.first?.description)
        #expect(
            warning.hasPrefix("zoo.cfg:1: tickTimes is not known, so it is ignored")
                && warning.contains(", tickTime"))
    }

    @Test(
        "a key without effect gets a warning, but is not reported as unknown",
        arguments: [
            "ssl.keyStore.location=x", "admin.idleTimeout=1",
            "metricsProvider.exportJvmInfo=true",
            "quorum.auth.enableSasl=true", "forceSync=no", "ssl.ocsp=true", "preAllocSize=100", "peerType=observer",
            "electionAlg=3",
        ])
    func withoutMeaning(line: String) throws {
        let file = try read(line)
        let warning = try #require(file.warnings.first)
        #expect(file.warnings.count == 1 && !warning.text.contains("known keys"))
    }

    @Test(
        "an invalid value is refused with its line number and key",
        arguments: [
            "tickTime=soon", "tickTime=0", "tickTime=-5", "tickTime=", "clientPort=99999", "clientPort=", "dataDir=",
            "maxClientCnxns=-1", "minSessionTimeout=x", "maxSessionTimeout=0", "maxSessionTimeout=1",
            "jute.maxbuffer=12",
            "jute.maxbuffer=9999999999", "no equals sign", "superDigest=super",
            "snapCount=1", "globalOutstandingLimit=0", "aviary.peerSecretFile=", "dynamicConfigFile=",
            "sessionRequireClientSASLAuth=true", "enforce.auth.enabled=True", "sslQuorum=true",
        ])
    func nonsense(line: String) throws {
        let found = problems("# a comment\n\n\(line)\n")
        let key = String(line.prefix { $0 != "=" })
        #expect(found.count == 1)
        let problem = try #require(found.first)
        #expect(problem.hasPrefix("zoo.cfg:3: ") && problem.contains(key))
    }

    @Test("secureClientPort without a key store is an error only if no plain port remains")
    func protecting() throws {
        let file = try read(
            "clientPort=2181\nsecureClientPort=2281\nsslQuorum=false\nsessionRequireClientSASLAuth=false\n")
        #expect(file.warnings.map(\.line) == [2])
        #expect(try file.hasPlainPort(isNamed: false))
        let secure = try read("secureClientPort=2281")
        #expect(try secure.hasPlainPort(isNamed: true))
        #expect(throws: ConfigurationError.self) { try secure.hasPlainPort(isNamed: false) }
        #expect(try read("secureClientPort=2281\naviary.tlsDirectory=/tls").hasPlainPort(isNamed: false) == false)
    }

    @Test(
        "a security setting that would not take effect is refused",
        arguments: [
            "ssl.clientAuth=yes", "ssl.crl=true", "ssl.ocsp=true", "ssl.enabledProtocols=TLSv1.1",
            "ssl.ciphersuites=RC4",
            "aviary.closedRoot=yes", "aviary.x509Identity=name", "aviary.maxUnauthenticated=0",
            "enforce.auth.enabled=true\nenforce.auth.schemes=user",
            "enforce.auth.enabled=true\nenforce.auth.schemes=x509\nssl.clientAuth=none",
        ])
    func halfProtected(lines: String) {
        let found = problems(lines + "\nsecureClientPort=1\nssl.keyStore.location=a\nssl.trustStore.location=b")
        #expect(found.count == 1 && found.allSatisfy { $0.hasPrefix("zoo.cfg:1: " + lines.prefix { $0 != "=" }) })
    }

    @Test("a configuration that is printed shows no password")
    func passwords() throws {
        let file = try read(
            "secureClientPort=1\naviary.tlsDirectory=a\nssl.keyStore.password=swordfish\nSASLAuthenticationProvider.superPassword=swordfish"
        )
        var text = "\(file)"
        dump(file, to: &text)
        #expect(text.contains("a/key.pem") && !text.contains("swordfish"))
    }

    @Test("the dynamic configuration file holds the servers and nothing else")
    func dynamicFile() throws {
        var file = try read("dataDir=/data\ndynamicConfigFile=/etc/zoo.cfg.dynamic\n")
        #expect(file.dynamicConfigurationFile == "/etc/zoo.cfg.dynamic" && file.servers.isEmpty)
        let text = "server.1=one:2888:3888:participant;0.0.0.0:2181\nserver.2=two:2888:3888;2181\nversion=100000000\n"
        try file.addServers(from: Array(text.utf8), file: "dynamic")
        #expect(file.servers.map(\.clientPort) == [2181, 2181] && file.servers[1].file == "dynamic")
        #expect(file.warnings.map(\.file) == ["dynamic"])
        for wrong in ["", "clientPort=2181", "server.1=one"] {
            var file = try read("dynamicConfigFile=d")
            let error = #expect(throws: ConfigurationError.self) {
                try file.addServers(from: Array(wrong.utf8), file: "dynamic")
            }
            #expect(error?.problems.map(\.file) == ["dynamic"], "\(wrong)")
        }
        #expect(problems("server.1=one:2888:3888\ndynamicConfigFile=d\n").map { $0.prefix(10) } == ["zoo.cfg:2:"])
    }

    @Test("system properties are read from JVM flags")
    func systemProperties() throws {
        let flags = """
            -Xmx1g -Djute.maxbuffer=2000000  '-Dzookeeper.4lw.commands.whitelist=ruok, wchs' -Dzookeeper.snapCount=5000
            -Dzookeeper.root.logger=INFO -Dcom.sun.management.jmxremote -Dzookeeper.clientPort=1 -Dzookeeper.mispelt=1
            """
        let properties =
            SystemProperty.all(in: flags, source: "JVMFLAGS") + [SystemProperty("jute.maxbuffer=3000000", source: "-D")]
        let file = try ConfigurationFile(parsing: "snapCount=7000", file: "zoo.cfg", properties: properties)
        #expect(file.server.frameByteCountMax == 3_000_000 && file.server.clientPort == 2181)
        #expect(file.server.fourLetterWords == FourLetterWordSet([.ruok, .srvr, .wchs]))
        #expect(file.commandsPerCheckpointMax == 7_000)
        #expect(
            file.warnings.map { "\($0)".prefix(30) } == [
                "JVMFLAGS: zookeeper.clientPort", "JVMFLAGS: zookeeper.mispelt is",
            ])
        let protection = SystemProperty("zookeeper.enforce.auth.enabled=true", source: "-D")
        #expect(throws: ConfigurationError.self) {
            try ConfigurationFile(parsing: "", file: "zoo.cfg", properties: [protection])
        }
    }

    @Test("the addresses of the admin and metrics ports")
    func pages() throws {
        let file = try read(
            """
            admin.serverAddress=0.0.0.0
            admin.serverPort=9090
            metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider
            """)
        #expect(file.server.administration == .init(address: "0.0.0.0", port: 9_090))
        #expect(file.server.metrics == [.init(address: nil, port: 7_000)] && file.warnings.isEmpty)
        #expect(try read("admin.enableServer=false").server.administration == nil)
        #expect(problems("admin.serverPort=http\nmetricsProvider.httpPort=-1").count == 2)
    }

    @Test("an IPv6 address to listen on may be in brackets")
    func brackets() throws {
        let server = try read(
            """
            clientPortAddress=[::1]
            secureClientPort=2281
            secureClientPortAddress=[::2]
            aviary.tlsDirectory=/tls
            admin.serverAddress=[::3]
            metricsProvider.className=PrometheusMetricsProvider
            metricsProvider.httpHost=[::4]
            """
        ).server
        let addresses = [server.security.secureAddress, server.administration?.address, server.metrics.first?.address]
        #expect(server.clientAddress == "::1" && addresses == ["::2", "::3", "::4"])
    }

    @Test(
        "an HTTP port that asks for TLS and cannot get it is refused",
        arguments: [
            "admin.forceHttps=true", "admin.needClientAuth=true",
            "admin.needClientAuth=true\nadmin.portUnification=true",
            "admin.needClientAuth=true\nadmin.forceHttps=true\nssl.quorum.keyStore.location=a",
            "metricsProvider.httpsPort=7443", "metricsProvider.ssl.keyStore.location=a",
            "metricsProvider.httpsPort=7443\nmetricsProvider.ssl.keyStore.location=a",
        ])
    func incompleteHTTPS(lines: String) {
        let found = problems(lines + "\nmetricsProvider.className=PrometheusMetricsProvider")
        #expect(found.count == 1 && found.allSatisfy { $0.hasPrefix("zoo.cfg:1: " + lines.prefix { $0 != "=" }) })
        #expect(problems(lines + "\nadmin.enableServer=false").isEmpty, "a disabled port needs no keys")
    }

    @Test("a jute.maxbuffer above the maximum is capped with a warning")
    func largeFrames() throws {
        let file = try read("jute.maxbuffer=134217728")
        #expect(file.server.frameByteCountMax == 64 << 20 && file.warnings.count == 1)
    }

    @Test("all errors are reported together")
    func allProblems() {
        #expect(problems("tickTime=x\nclientPort=y\ndataDir=/ok\nmaxCnxns=z").count == 3)
    }

    @Test("unsupported four-letter words are warnings, and srvr is always enabled")
    func words() throws {
        let file = try read("4lw.commands.whitelist=stat, lsnp, hello")
        #expect(file.server.fourLetterWords.words == [.srvr, .stat])
        #expect(file.warnings.count == 2)
    }

    @Test("whitespace may separate key and value")
    func blankSeparator() throws {
        let file = try read("tickTime 100\nclientPort\t7\ndataDir  /data")
        #expect(file.server.tickTimeMilliseconds == 100 && file.server.clientPort == 7 && file.dataDirectory == "/data")
        #expect(problems("tickTime").count == 1 && problems("the tick time").count == 1)
    }

    @Test("UTF-8 and ISO 8859-1 files are read, and others are refused with the cause")
    func encodings() throws {
        let text = "# Gr\u{F6}\u{DF}e\r\ntickTime=100\r\ndataDir=/d\u{E9}"
        let utf16 = Array(text.utf16)
        let latin = text.unicodeScalars.map { UInt8(truncatingIfNeeded: $0.value) }
        let refused: [[UInt8]] = [
            [0xEF, 0xBB, 0xBF] + latin,
            [0xFF, 0xFE] + utf16.flatMap { [UInt8($0 & 255), UInt8($0 >> 8)] },
            [0xFE, 0xFF] + utf16.flatMap { [UInt8($0 >> 8), UInt8($0 & 255)] },
        ]
        for bytes in refused {
            let error = #expect(throws: ConfigurationError.self) {
                try ConfigurationFile(parsing: bytes, file: "zoo.cfg")
            }
            #expect(error.map { "\($0)".contains("zoo.cfg: the text is not UTF-8") } == true)
        }
        for bytes in [Array(text.utf8), [0xEF, 0xBB, 0xBF] + text.utf8, latin] {
            let file = try ConfigurationFile(parsing: bytes, file: "zoo.cfg")
            #expect(
                file.server.tickTimeMilliseconds == 100 && file.dataDirectory == "/d\u{E9}" && file.warnings.isEmpty)
        }
        // In a comment with another encoding, a byte may be a Unicode line break.
        #expect(
            try ConfigurationFile(parsing: Array("# a".utf8) + [0x85] + Array(" b".utf8), file: "f").warnings.isEmpty)
    }
}

@Suite("the format of Java's properties")
struct PropertiesTextTests {
    private func entries(_ text: String) -> [String] {
        PropertiesText(parsing: text).entries.map { "\($0.line) \($0.key)=\($0.value)" }
    }

    @Test("comments, blanks, separators and escapes")
    func basics() {
        #expect(entries("a=b") == ["1 a=b"])
        #expect(entries("  a : b \n! no\n\n# no\nc=d=e") == ["1 a=b", "5 c=d=e"])
        #expect(entries("a\\=b=c\\\\d\\u0041\\t|") == ["1 a=b=c\\dA\t|"])
        #expect(entries("a=\r\nb=1") == ["1 a=", "2 b=1"])
    }

    @Test("a backslash joins lines, two do not")
    func continuation() {
        #expect(entries("a=1,\\\n   2\nb=3") == ["1 a=1,2", "3 b=3"])
        #expect(entries("a=1\\\\\nb=2") == ["1 a=1\\", "2 b=2"])
        #expect(entries("a=1\\") == ["1 a=1"])
    }

    @Test("random input does not crash the parser")
    func hostileText() {
        var random = SplitMix64(seed: 5)
        let letters = Array("ab=: \\\n\t#!u0041é")
        for _ in 0..<2_000 {
            let text = String(
                (0..<Int(random.next() % 30)).map { _ in letters[Int(random.next() % UInt64(letters.count))] })
            _ = PropertiesText(parsing: text)
            _ = try? ConfigurationFile(parsing: text, file: "f")
        }
    }

    @Test(
        "the lower of ZooKeeper's two limits on outstanding requests applies", arguments: [(0, 50), (20, 20), (90, 50)])
    func throttleLimit(value: Int, expected: Int) throws {
        let text = "zookeeper.request_throttle_max_requests=\(value)\nglobalOutstandingLimit=50"
        #expect(try ConfigurationFile(parsing: text, file: "zoo.cfg").server.outstandingRequestCountMax == expected)
    }
}
