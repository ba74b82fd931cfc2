import Testing

@testable import AviaryClient

@Suite("Chroots")
struct ChrootTests {
    @Test(
        "paths are translated in both directions",
        arguments: [
            ("", "/a", "/a"), ("/", "/", "/"), ("/app", "/", "/app"), ("/app/v1", "/app", "/app/v1/app"),
            ("/\u{301}a,b", "/\u{301}", "/\u{301}a,b/\u{301}"),
        ])
    func translation(suffix: String, client: String, server: String) throws {
        let (servers, chroot) = try Chroot.split("a:1,[::1]:2" + suffix)
        #expect(servers == [.init("a", port: 1), .init("::1", port: 2)])
        #expect(try chroot.serverPath(client) == server)
        #expect(chroot.clientPath(server) == client)
    }

    @Test("no path names a sibling of the chroot")
    func siblings() throws {
        let chroot = try Chroot.split("a/app").chroot
        #expect(try chroot.serverPath("/", mode: .ephemeralSequential) == "/app/")
        for path in ["", "2"] {
            var transaction = Transaction()
            transaction.delete(path)
            #expect(throws: AviaryError.self) { try chroot.serverPath(path) }
            #expect(throws: AviaryError.self) { try chroot.serverTransaction(transaction) }
        }
    }

    @Test("an invalid chroot is rejected", arguments: ["/app", "a/app/", "a//app", "a/app/..", "zk://a:2181"])
    func invalid(text: String) {
        let error = #expect(throws: AviaryError.self) { try Chroot.split(text) }
        #expect(error?.code == .badArguments)
    }
}
