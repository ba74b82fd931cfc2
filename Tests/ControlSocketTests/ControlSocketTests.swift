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

    /// Answers with what it was asked.
    private func echo(in directory: String) async throws -> ControlListener {
        try await ControlListener.start(in: directory, on: loop) { [loop] question in
            loop.makeSucceededFuture(ControlMessage(("heard", question["command"] ?? "nothing")))
        }
    }

    @Test("a message is read as it was written, and nothing else is taken for one")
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
        #expect(!broken.isWritable)
        #expect(ControlMessage(broken.text)?["command"] == nil)
    }

    @Test("a question is answered, in a directory of any length, and after a process that was killed")
    func answers() async throws {
        try await withScratchDirectory { scratch in
            // Every length around that which an address has room for.
            for length in Array(1...110) + [200] {
                let directory = scratch + "/" + String(repeating: "d", count: length)
                try RealFileSystem().createDirectory(FilePath(directory))
                // Not stopped in order: the file of the socket stays.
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

    @Test("what is too long ends its connection, and the next question is answered")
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
