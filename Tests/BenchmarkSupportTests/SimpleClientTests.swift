import Testing

@testable import BenchmarkSupport

@Suite("simple client")
struct SimpleClientTests {
    @Test("the client sends a ping when a request goes unanswered")
    func ping() throws {
        let server = try ScriptedServer { number, xid in
            number == 1 ? [] : (number == 2 ? ScriptedServer.reply(xid: 1) : []) + ScriptedServer.reply(xid: xid)
        }
        defer { server.finish() }
        let client = try SimpleClient(server.address)
        for _ in 0..<2 { #expect(try client.request(.delete, path: "/a").0 == 0) }
    }
}
