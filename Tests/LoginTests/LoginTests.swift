import Testing

@testable import Login

@Suite("SASL and the users file")
struct LoginTests {
    /// The example of RFC 2831, section 4.
    private static let response = """
        charset=utf-8,username="chris",realm="elwood.innosoft.com",nonce="OA6MG9tEQGm2hh",nc=00000001,cnonce="OA6MHXh6VqTrRk",\
        digest-uri="imap/elwood.innosoft.com",response=d388dad90d4bbd760a152321f2143af7,qop=auth
        """

    private func answer(to response: some Sequence<UInt8>) -> SASLStep? {
        var login = DigestMD5(
            passwords: ["chris": "secret"], realm: "elwood.innosoft.com", service: "imap", nonce: "OA6MG9tEQGm2hh")
        _ = try? login.step([])
        return try? login.step(Array(response))
    }

    @Test("DIGEST-MD5 matches the example in RFC 2831")
    func digest() {
        #expect(
            answer(to: Self.response.utf8)
                == SASLStep(token: Array("rspauth=ea40f60335c427b5527b84dbabcdfffd".utf8), name: "chris"))
    }

    @Test("the DIGEST-MD5 client matches the example in RFC 2831, and verifies the server")
    func digestClient() throws {
        var client = DigestMD5Client(
            user: "chris", password: "secret", uri: "imap/elwood.innosoft.com", nonce: "OA6MHXh6VqTrRk")
        #expect(try client.respond(to: []) == [])
        let challenge = #"realm="elwood.innosoft.com",nonce="OA6MG9tEQGm2hh",qop="auth",algorithm=md5-sess"#
        #expect(try client.respond(to: Array(challenge.utf8)) == Array(Self.response.utf8))
        for proof in ["", "rspauth=d388dad90d4bbd760a152321f2143af7"] {
            var copy = client
            #expect(throws: LoginError.self) { try copy.respond(to: Array(proof.utf8)) }
        }
        #expect(try client.respond(to: Array("rspauth=ea40f60335c427b5527b84dbabcdfffd".utf8)) == nil)
    }

    @Test("the DIGEST-MD5 client quotes the user name")
    func quotedName() throws {
        let name = #"a",b\ü"#
        var (client, server) = (DigestMD5Client(user: name, password: "密"), DigestMD5(passwords: [name: "密"]))
        var step = SASLStep()
        while let token = try client.respond(to: step.token ?? []) { step = try server.step(token) }
        #expect(step.name == name)
    }

    @Test("a missing, changed or repeated field is refused")
    func fields() {
        let fields = Self.response.split(separator: ",").map(String.init)
        // The first and the last have defaults.
        for field in fields.dropFirst().dropLast() {
            for other in ["", field + "0", "\(field),\(field)", field + "\""] {
                #expect(
                    answer(to: fields.map { $0 == field ? other : $0 }.joined(separator: ",").utf8) == nil, "\(other)")
            }
        }
        #expect(answer(to: (Self.response + ",authzid=root").utf8) == nil)
    }

    private static let jaas = #"""
        /* users */ Client { a.B required user_other="x"; };
        Server {
            org.apache.zookeeper.server.auth.DigestLoginModule REQUIRED // of the server
            user_app = "a \"b\" // c;"
            user_plain=word;
        };
        """#

    @Test("a JAAS file gives the users of one section", arguments: ["\n", "\r\n"])
    func section(newline: String) throws {
        let section = try JAASSection(named: "Server", in: Self.jaas.replacing("\n", with: newline), file: "f")
        #expect(section.passwords == ["app": "a \"b\" // c;", "plain": "word"] && !"\(section)".contains("word"))
    }

    @Test("a truncated JAAS file defines no user, and its error contains no password")
    func halfSection() {
        for count in 0..<(Self.jaas.count - 1) {
            do throws(LoginError) {
                let section = try JAASSection(named: "Server", in: String(Self.jaas.prefix(count)), file: "f")
                #expect(section.isEmpty)
            } catch {
                #expect(error.description.hasPrefix("f:") && !error.description.contains("word"))
            }
        }
    }

    @Test("only the server's own realm is removed from a principal")
    func principals() {
        var naming = Kerberos.Naming()
        (naming.removesHost, naming.removesRealm) = (true, true)
        let names = ["a/h@B.C", "a@B.C", "a/h@C", "a", "/h@B.C", "@B.C", "a\\@C@B.C"].map {
            try? naming.name(of: $0, at: "zk/h@B.C")
        }
        #expect(names == ["a", "a", "a@C", nil, nil, nil, nil])
    }

    /// Made by Python's `hashlib.scrypt`.
    private static let golden =
        "app:super:scrypt:10:0123456789abcdef:1279ec84c40904ee678c55e1c5bee5a89ad37f0259f999e721ab545e773f5334"

    @Test("the golden users file entry is read, and only a correct password is cached")
    func users() throws {
        let (file, password) = (
            try UserFile(parsing: "# users\r\n\r\n\(Self.golden)\r\n", file: "f"), Array("swordfish".utf8)
        )
        #expect(throws: LoginError.self) { try file.verify("app", password: [1]) }
        #expect(throws: LoginError.self) { try file.verify("nobody", password: password) }
        #expect(file.recall("app", password: password) == nil)
        #expect(try file.verify("app", password: password).line == Self.golden)
        #expect(file.recall("app", password: password)?.isSuper == true && file.recall("app", password: [1]) == nil)
    }

    @Test(
        "a malformed or duplicate user entry is refused",
        arguments: ["app:swordfish", golden + "\n" + golden, golden.replacing(":10:", with: ":99:")])
    func noUsers(text: String) { #expect(throws: LoginError.self) { try UserFile(parsing: text, file: "f") } }
}
