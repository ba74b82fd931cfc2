import CoreTypes
import ReplicaEngine
import Testing

@testable import ConfigurationParser
@testable import ZooKeeperServer

@Suite("Servers in zoo.cfg")
struct ClusterSettingsTests {
    private static let three = """
        server.1=a.example:2888:3888
        server.2=b.example:2888:3888
        server.3=c.example:2888:3888
        """
    private static let local = """
        server.1=127.0.0.1:2281
        server.2=127.0.0.1:2282
        server.3=localhost:2283
        """

    private func sources(
        _ text: String, myid: String? = "1\n", secret: String? = "0123456789abcdef"
    ) throws -> ClusterSources {
        var sources = ClusterSources()
        sources.servers = try ConfigurationFile(parsing: text, file: "zoo.cfg").servers
        sources.myid = myid
        sources.myidPath = "/data/myid"
        sources.secret = secret.flatMap { PeerSecret(fileContent: Array($0.utf8)) }
        return sources
    }

    /// Validates the sources, and returns the settings, errors and warnings.
    private func validate(_ sources: ClusterSources) -> (
        settings: ClusterSettings?, problems: [String], warnings: [String]
    ) {
        var warnings: [ConfigurationNote] = []
        do throws(ConfigurationError) {
            let settings = try ClusterSettings.make(from: sources, warnings: &warnings)
            return (settings, [], warnings.map(\.description))
        } catch {
            return (nil, error.problems.map(\.description), warnings.map(\.description))
        }
    }

    private func problems(_ text: String, myid: String? = "1\n", secret: String? = "0123456789abcdef") throws
        -> [String]
    {
        validate(try sources(text, myid: myid, secret: secret)).problems
    }

    @Test("a cluster that spans machines listens on all addresses by default")
    func clientAddress() throws {
        func address(_ text: String) throws -> String? { validate(try sources(text)).settings?.clientAddress }
        #expect(try address(Self.three) == "0.0.0.0")
        #expect(try address(Self.local) == "127.0.0.1")
        #expect(try address("server.1=[fd00::1]:1\nserver.2=[fd00::2]:1\n") == "0.0.0.0")
    }

    // MARK: Lines

    @Test("all of ZooKeeper's server line formats are accepted, and a short form with one port")
    func forms() throws {
        let text = """
            server.1=a.example:2888:3888
            server.2 = b.example:2888:3888:participant;2181
            zookeeper.server.3=[fd00::3]:2888:3888:observer;[::1]:2182
            server.4=10.0.0.4:2888;0.0.0.0:2183
            server.254=e:1:OBSERVER
            """
        let found = try ConfigurationFile(parsing: text, file: "zoo.cfg")
        let members = found.servers.map(\.member)
        func member(_ number: UInt8, _ host: String, _ port: Int, _ isObserver: Bool = false) -> ConfiguredServer {
            ConfiguredServer(
                id: ServerID(ReplicaID(rawValue: number)), host: host, peerPort: port, isObserver: isObserver)
        }
        #expect(
            members == [
                member(1, "a.example", 2888), member(2, "b.example", 2888), member(3, "fd00::3", 2888, true),
                member(4, "10.0.0.4", 2888), member(254, "e", 1, true),
            ])
        #expect(found.servers.map(\.clientPort) == [nil, 2181, 2182, 2183, nil])
        #expect(found.servers.map(\.clientAddress) == [nil, nil, "::1", "0.0.0.0", nil])
        #expect(found.servers.map { $0.electionPort != nil } == [true, true, true, false, false])
        #expect(found.servers.map(\.line) == [1, 2, 3, 4, 5])
        #expect(found.warnings.isEmpty)
    }

    @Test(
        "an invalid server line is refused with its file, line number and key",
        arguments: [
            "server.9223372036854775808=a:1:2", "server.x=a:1:2", "server.=a:1:2", "server.-1=a:1:2", "server.1=",
            "server.1=a", "server.1=a:0:2", "server.1=a:1:65536", "server.1=a:b:2", "server.1=a:1:2:3",
            "server.1=a:1:2:leader", "server.1=a:1:2;b", "server.1=a:1:2;b:c:3",
            "server.1=a:1:2;0", "server.1=a:1:2|b", "server.1=a:1:2:observer|b:1:2:participant", "server.1=a:1:2;;b",
            "server.1=a:1:2;3;4;5", "server.1=fd00::1:2888:3888", "server.1=[fd00::1]2888:3888",
            "server.1=[fd00::1]", "server.1=observer", "server.1=a:+b:2",
        ])
    func nonsense(line: String) {
        do throws(ConfigurationError) {
            _ = try ConfigurationFile(parsing: "dataDir=/d\n\(line)", file: "zoo.cfg")
            Issue.record("taken: \(line)")
        } catch {
            #expect(error.problems.count == 1)
            let text = error.description
            #expect(text.hasPrefix("zoo.cfg:2: server."), "\(text)")
        }
    }

    @Test(
        "TLS ports, several addresses, empty hosts and trailing separators",
        arguments: [
            ("a:1:2;;4", "a:1:2:participant;;0.0.0.0:4"),
            ("a:1:2;3;[::1]:4", "a:1:2:participant;0.0.0.0:3;[::1]:4"),
            ("a:1:2:observer;b:3;", "a:1:2:observer;b:3"),
            ("a:1:2:;", "a:1:2:participant"),
            (":1:2;:3", "localhost:1:2:participant;localhost:3"),
            ("a:1:2|[fd00::1]:5:6:observer;3", "a:1:2:observer;0.0.0.0:3"),
        ])
    func otherForms(value: String, canonical: String) throws {
        for value in [value, canonical] {
            #expect(try ServerEntry(number: "1", value: value, file: "f", line: 1).text == "server.1=\(canonical)")
        }
    }

    @Test("further addresses of a server are reported as unused")
    func severalAddresses() throws {
        let found = validate(try sources("server.1=a:1|a2:1\nserver.2=b:1\nserver.3=c:1"))
        #expect(found.settings?.members.map(\.host) == ["a", "b", "c"])
        #expect(found.warnings == ["zoo.cfg:1: server.1: only its first address is used, with no failover to a2"])
    }

    @Test("an observer with a wildcard host is not dialed, and needs a secret only for itself")
    func wildcardObservers() throws {
        let text = Self.local + "\nserver.4=0.0.0.0:1:observer\nserver.5=0.0.0.0:1:observer"
        let found = validate(try sources(text, secret: nil))
        #expect(found.problems == [] && found.warnings == [])
        #expect(found.settings?.addressedMembers.count == 3 && found.settings?.clientAddress == "127.0.0.1")
        #expect(try problems(text, myid: "4", secret: nil).first?.contains("must share a secret") == true)
    }

    @Test("random input does not crash the parser")
    func hostileText() {
        var random = SplitMix64(seed: 9)
        let letters = Array("1a:;|[]. =observr")
        for _ in 0..<5_000 {
            let text = String(
                (0..<Int(random.next() % 24)).map { _ in letters[Int(random.next() % UInt64(letters.count))] })
            _ = try? ServerEntry(number: "1", value: text, file: "f", line: 1)
            _ = try? ConfigurationFile(parsing: "server.1=\(text)", file: "f")
        }
    }

    // MARK: Together

    @Test("three servers form a cluster, sorted by ID")
    func three() throws {
        let reversed = Self.three.split(separator: "\n").reversed().joined(separator: "\n")
        let found = validate(try sources(reversed, myid: " 2 \n"))
        #expect(found.problems == [])
        #expect(found.settings?.ownReplica == ReplicaID(rawValue: 2))
        #expect(found.settings?.members.map(\.host) == ["a.example", "b.example", "c.example"])
        #expect(found.settings?.secret?.bytes == Array("0123456789abcdef".utf8))
        #expect(
            found.warnings == [
                "zoo.cfg:1: election ports are ignored: all traffic between servers uses the first port"
            ])
    }

    @Test("zero or one server lines mean standalone")
    func alone() throws {
        let none = validate(try sources("dataDir=/d", myid: nil, secret: nil))
        #expect(none.settings == nil && none.problems == [] && none.warnings == [])
        let alone = try sources("server.1=a:2888:3888;2185", myid: nil, secret: nil)
        let one = validate(alone)
        #expect(one.settings == nil && one.problems == [])
        #expect(one.warnings.count == 1 && one.warnings[0].hasPrefix("zoo.cfg:1: server.1 is the only server"))
        #expect(alone.ownEntry?.clientPort == 2185)
        var without = ClusterSources()
        without.replicaOption = 2
        #expect(validate(without).problems.first?.hasPrefix("--replica: 2 is") == true)
    }

    @Test("duplicate IDs and peer addresses are refused")
    func duplicates() throws {
        let numbers = try problems(Self.three + "\nserver.01=d:2888:3888\nserver.3=e:1")
        #expect(numbers.count == 2)
        #expect(numbers[0].hasPrefix("zoo.cfg:4: server.1 is already defined on line 1"))
        #expect(numbers[1].hasPrefix("zoo.cfg:5: server.3 is already defined on line 3"))
        let places = try problems(Self.local + "\nserver.4=127.0.0.1:2282\nserver.5=127.0.0.1:2285")
        #expect(
            places.count == 1 && places[0].hasPrefix("zoo.cfg:4: server.4 has the same host and peer port as server.2"))
    }

    @Test("no voters and too many members are errors, and an even number of voters is a warning")
    func counts() throws {
        let observers = try problems("server.1=a:1:2:observer\nserver.2=b:1:2:observer")
        #expect(observers.count == 1 && observers[0].hasPrefix("zoo.cfg:1: every server is an observer"))
        #expect(try problems("server.1=a:1:2:observer").count == 1)
        let even = validate(try sources("server.1=a:1\nserver.2=b:1\nserver.3=c:1:observer"))
        #expect(even.problems == [] && even.warnings.count == 1)
        #expect(even.warnings[0].hasPrefix("zoo.cfg:1: 2 voters tolerate no more failures than 1"))
        let many = (1...65).map { "server.\($0)=h\($0):1" }.joined(separator: "\n")
        let found = try problems(many)
        #expect(found.count == 1 && found[0].hasPrefix("zoo.cfg:65: 65 servers are listed"))
    }

    @Test("the server ID must be set, consistent and in the server list")
    func ownNumber() throws {
        #expect(try problems(Self.three, myid: nil).first?.hasPrefix("/data/myid: the file is missing") == true)
        #expect(
            try problems(Self.three, myid: "4").first
                == "/data/myid: there is no server 4: the configured servers are 1, 2, 3")
        #expect(try problems(Self.three, myid: "one").first?.hasPrefix("/data/myid:1: \"one\" is not") == true)
        #expect(try problems(Self.three, myid: "1\n2\n").first?.contains("\"1 2\" is not a server ID") == true)
        #expect(try problems(Self.three, myid: "1\r\n") == [])
        #expect(try problems(Self.three, myid: "").count == 1)
        #expect(try problems(Self.three, myid: "257").count == 1)
        var option = try sources(Self.three, myid: nil)
        option.replicaOption = 3
        #expect(validate(option).settings?.ownReplica == ReplicaID(rawValue: 3))
        option.myid = "3"
        #expect(validate(option).problems == [])
        option.myid = "2"
        #expect(
            validate(option).problems == ["--replica: the option is 3, but /data/myid contains 2: make them the same"])
        option.myid = nil
        option.replicaOption = 9
        #expect(validate(option).problems.first?.hasPrefix("--replica: there is no server 9") == true)
    }

    @Test("a peer secret is required across a network, but not on loopback")
    func secret() throws {
        let open = try problems(Self.three, secret: nil)
        #expect(open.count == 1 && open[0].hasPrefix("zoo.cfg:1: server.1 is reached over a network"))
        #expect(open[0].contains("aviary.peerSecretFile"))
        let local = validate(try sources(Self.local, secret: nil))
        #expect(local.problems == [] && local.warnings == [] && local.settings?.secret == nil)
        let mixed = validate(try sources("server.1=[::1]:1\nserver.2=LOCALHOST:2\nserver.3=10.0.0.1:3", secret: nil))
        #expect(mixed.problems.count == 1 && mixed.problems[0].hasPrefix("zoo.cfg:3: "))
        #expect(mixed.warnings.count == 1 && mixed.warnings[0].hasPrefix("zoo.cfg:1: server.1 is on ::1"))
        for host in ["127.0.0.1.example", "127.example", "1270.0.0.1", "127.0.0.256", "128.0.0.1"] {
            let member = ConfiguredServer(
                id: ServerID(ReplicaID(rawValue: 1)), host: host, peerPort: 1, isObserver: false)
            #expect(!member.isOnLoopback, "\(host)")
        }
    }

    @Test("a peer secret excludes a trailing newline, has length limits and is never printed")
    func secretContent() {
        let sixteen = Array("0123456789abcdef".utf8)
        for end in ["", "\n", "\r\n"] { #expect(PeerSecret(fileContent: sixteen + Array(end.utf8))?.bytes == sixteen) }
        #expect(PeerSecret(fileContent: sixteen + Array(" \n\n".utf8))?.bytes.count == 18)
        #expect(PeerSecret(fileContent: Array("0123456789abcde\n".utf8)) == nil)
        #expect(PeerSecret(fileContent: [UInt8](repeating: 1, count: 4_097)) == nil)
        if let secret = PeerSecret(fileContent: sixteen) {
            #expect("\(secret) \(String(reflecting: secret))" == "a secret of 16 bytes a secret of 16 bytes")
        }
    }

    @Test("a wildcard address is valid only in the server's own line")
    func wildcard() throws {
        let text = "server.1=0.0.0.0:1\nserver.2=b:1\nserver.3=c:1"
        #expect(try problems(text, myid: "1") == [])
        let found = try problems(text, myid: "2")
        #expect(
            found.count == 1
                && found[0].hasPrefix("zoo.cfg:1: server.1: cannot connect to the wildcard address 0.0.0.0"))
    }

    @Test("the client port must differ from the peer port")
    func clash() throws {
        let settings = try #require(validate(try sources(Self.local, myid: "2")).settings)
        #expect(
            settings.clash(withClientsAt: "127.0.0.1", port: 2282)?.hasPrefix("port 2282 is both the client port")
                == true)
        #expect(settings.clash(withClientsAt: "0.0.0.0", port: 2282) != nil)
        #expect(settings.clash(withClientsAt: "10.0.0.1", port: 2282) == nil)
        #expect(settings.clash(withClientsAt: "127.0.0.1", port: 2281) == nil)
    }

    @Test("the client address in a server line must agree with clientPort and clientPortAddress")
    func clientPlace() throws {
        func conflict(_ text: String) throws -> String? {
            let file = try ConfigurationFile(parsing: text, file: "zoo.cfg")
            return file.conflict(with: try #require(file.servers.first))?.description
        }
        #expect(try conflict("server.1=a:1:2;2181") == nil)
        #expect(try conflict("clientPort=2181\nserver.1=a:1:2;2181") == nil)
        #expect(try conflict("clientPort=2182\nserver.1=a:1:2") == nil)
        #expect(
            try conflict("clientPort=2182\nserver.1=a:1:2;2181")
                == "zoo.cfg:1: clientPort is 2182, but server.1 has 2181: make them the same, or remove one")
        #expect(try conflict("clientPortAddress=0.0.0.0\nserver.1=a:1:2;10.0.0.1:2181") == nil)
        #expect(try conflict("clientPortAddress=::1\nserver.1=a:1:2;[::2]:2181")?.hasPrefix("zoo.cfg:1: ") == true)
    }
}
