import Foundation
import Testing

@testable import ConfigurationParser
@testable import ZooKeeperServer

@Suite("the classes of ZooKeeper's settings")
struct ZooKeeperSettingTests {
    private func read(_ text: String, flags: String = "") throws -> ConfigurationFile {
        try ConfigurationFile(
            parsing: text, file: "zoo.cfg", properties: SystemProperty.all(in: flags, source: "JVMFLAGS"))
    }

    @Test("every key of the administrator guide has exactly one class")
    func guide() {
        let names = ConfigurationKey.all.flatMap(\.names)
        #expect(Set(names).count == names.count)
        #expect(administratorGuideKeys.filter { ConfigurationKey.find($0) == nil } == [])
    }

    @Test("the manual's page is current")
    func page() throws {
        let path = URL(filePath: #filePath + "/../../../docs/reference/zookeeper-settings.md").standardized.path
        if getenv("REWRITE") != nil { try SettingsPage.text.write(toFile: path, atomically: true, encoding: .utf8) }
        let isCurrent = try String(contentsOfFile: path, encoding: .utf8) == SettingsPage.text
        #expect(isCurrent, "run this test with REWRITE=1")
    }

    @Test("the parser reads every key that depends on others")
    func deferredKeysAreRead() throws {
        let values = [
            "Port": "1", "limit": "1", "clientAuth": "need", "schemes": "sasl", "digestAlg": "SHA1",
            "superDigest": "super:D/InIHSb7yEEbrWz8b9l71RjZJU=", "className": "PrometheusMetricsProvider",
            "Protocols": "TLSv1.3", "ciphersuites": "TLS_AES_128_GCM_SHA256", "crl": "false", "SASLAuth": "false",
            "skipACL": "yes", "x509Identity": "cn", "closedRoot": "false", "Unauthenticated": "1",
            "PerAddress": "1", "requests": "1", "bytes": "1", "Milliseconds": "1",
        ]
        let lines = ConfigurationKey.all.filter { $0.atEnd != nil }.flatMap(\.names).map { name in
            "\(name.replacing("User*", with: "User.1"))=\(values.first { name.hasSuffix($0.key) }?.value ?? "true")"
        }
        let file = try read(lines.joined(separator: "\n"))
        #expect(lines.count > 60 && file.warnings == [] && file.unsupported == [])
    }

    @Test("an ignored key gets its reason")
    func ignored() throws {
        for row in ConfigurationKey.all {
            guard case .ignored(let reason) = row.treatment else { continue }
            for name in row.names {
                #expect(try read("\(name)=1").warnings.map(\.text) == ["ignoring \(name): \(reason)"])
            }
        }
    }

    @Test(
        "an unsupported value is reported, in the file or as a property",
        arguments: [
            "group.1=1:2", "weight.1=2", "oraclePath=/oracle",
            "authProvider.2=com.example.TokenAuthenticationProvider", "admin.commandURL=/admin",
            "DigestAuthenticationProvider.digestAlg=RipeMD160",
        ])
    func unsupported(line: String) throws {
        for file in [try read(line), try read("", flags: "-Dzookeeper.\(line)")] {
            #expect(file.warnings == [] && file.unsupported.count == 1)
            #expect(file.unsupported.allSatisfy { $0.text.hasPrefix("\(line) is not supported: ") })
        }
    }

    @Test(
        "a value that describes what the server does is accepted silently",
        arguments: [
            "skipACL=no", "readonlymode.enabled=false", "admin.commandURL=/commands", "ssl.ocsp=false",
            "authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
        ])
    func harmlessValue(line: String) throws {
        let file = try read(line)
        #expect(file.warnings == [] && file.unsupported == [])
    }

    @Test("properties without ZooKeeper's prefix count, and the file overrides them")
    func properties() throws {
        let flags = "-Dreadonlymode.enabled=true -Dznode.container.maxNeverUsedIntervalMs=1"
        #expect(try read("", flags: flags).unsupported.count == 1)
        #expect(try read("", flags: flags).server.allowsReadOnlyMode)
        #expect(try read("readonlymode.enabled=false", flags: flags).server.allowsReadOnlyMode == false)
    }

    @Test("a key of the cluster's policy is unknown with ZooKeeper's prefix")
    func prefixedPolicy() throws {
        let file = try read("zookeeper.aviary.leaders=1")
        #expect(file.unsupported.map { $0.text.hasPrefix("zookeeper.aviary.leaders is not known") } == [true])
    }

    @Test("hierarchical quorums are found in the dynamic file")
    func dynamicFile() throws {
        var file = try read("dynamicConfigFile=dynamic")
        try file.addServers(from: Array("server.1=one:2888\ngroup.1=1\nweight.1=1\n".utf8), file: "dynamic")
        #expect(file.unsupported.map(\.line) == [2, 3])
    }

    @Test(
        "an unsupported protection is an error",
        arguments: [
            "ssl.ocsp=true", "ssl.authProvider=custom", "ssl.context.supplier.class=a.B", "ssl.quorum.ocsp=true",
        ])
    func protections(line: String) {
        let error = #expect(throws: ConfigurationError.self) {
            try read("\(line)\nsecureClientPort=1\nsslQuorum=true\naviary.tlsDirectory=/tls")
        }
        #expect(error?.problems.map(\.line) == [1])
    }
}
