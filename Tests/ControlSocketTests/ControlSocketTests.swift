import ControlSocket
import NIOCore
import NIOPosix
import PosixIO
import SystemPackage
import TestSupport
import Testing

@Suite("The control socket")
struct ControlSocketTests {
    private let loop = MultiThreadedEventLoopGroup.singleton.next()

    /// Starts a listener that echoes the command.
    private func echo(in directory: String) async throws -> ControlListener {
        try await ControlListener.start(in: directory, on: loop) { [loop] question in
            loop.makeSucceededFuture(ControlResponse(ControlMessage(("heard", question["command"] ?? "nothing"))))
        }
    }

    @Test("a message round-trips, and malformed text is refused")
    func messages() {
        let message = ControlMessage(("command", "snapshot"), ("path", "/a b/c"), ("empty", ""))
        #expect(message.text == "aviary-control 1\ncommand snapshot\npath /a b/c\nempty \n\n")
        #expect(ControlMessage(message.text) == message)
        #expect(message["path"] == "/a b/c" && message["none"] == nil)
        for count in 0..<(message.text.utf8.count - 1) {
            #expect(ControlMessage(String(message.text.prefix(count))) == nil, "\(count) bytes")
        }
        #expect(ControlMessage("aviary-control 2\ncommand snapshot\n\n") == nil)
        #expect(ControlMessage("aviary-control 1\ncommand\n\n") == nil)
        let broken = ControlMessage(("path", "/a\ncommand stop"))
        #expect(ControlMessage(broken.text)?["command"] == nil)
    }

    @Test("a request is answered for any directory path length, and despite a stale socket file")
    func answers() async throws {
        try await withScratchDirectory { scratch in
            // Covers every length around the limit of a socket path.
            for length in Array(1...110) + [200] {
                let directory = scratch + "/" + String(repeating: "d", count: length)
                try RealFileSystem().createDirectory(FilePath(directory))
                // The first listener is still running, so its socket file exists, as after a crash.
                let first = try await echo(in: directory)
                let second = try await echo(in: directory)
                let answer = try await ControlClient.ask(ControlMessage(("command", "hello")), in: directory)
                #expect(answer == ControlMessage(("heard", "hello")))
                await second.stop()
                await first.stop()
                await #expect(throws: ControlClient.NoServer.self) {
                    try await ControlClient.ask(ControlMessage(("command", "hello")), in: directory)
                }
            }
        }
    }

    @Test("an oversized message closes its connection, and the next request is answered")
    func nonsense() async throws {
        try await withScratchDirectory { directory in
            let listener = try await echo(in: directory)
            let long = ControlMessage(("command", String(repeating: "x", count: ControlMessage.byteCountMax)))
            await #expect(throws: ControlClient.NoServer.self) { try await ControlClient.ask(long, in: directory) }
            #expect(try await ControlClient.ask(ControlMessage(), in: directory)["heard"] == "nothing")
            await listener.stop()
        }
    }
}
