// Checks the client against a server, Apache ZooKeeper or aviaryd:
//
//   client-check SERVERS calls          every call once, with its errors and watches
//   client-check SERVERS views          transactions, and a view during which the server is restarted
//   client-check SERVERS nobody         no server is listening
//   client-check SERVERS watches        the server is restarted during the check
//   client-check SERVERS sessions       this process is suspended for longer than the session timeout
//   client-check SERVERS identity       the server is restarted under an authenticated client
//   client-check SERVERS history        the server is wiped or restored from an old copy
//   client-check SERVERS outage         the server is down for longer than the session timeout
//   client-check SERVERS backlog        the server has a low rate limit
//   client-check SERVERS speed CONNECTIONS TASKS SECONDS
//   client-check SERVERS through COUNT  writes until standard input is closed and COUNT writes are acknowledged,
//                                       while servers fail
//
// The variables SESSION_TIMEOUT, SASL_PASSWORD (of the user "app") and SASL_KERBEROS set the client's options.
// The last line of output is "done", or a description of the failure.

import AviaryClient
import Glibc

struct Wrong: Error, CustomStringConvertible {
    var description: String
}

/// Prints a line without buffering.
func say(_ line: String) {
    var line = line + "\n"
    line.withUTF8 { _ = write(STDOUT_FILENO, $0.baseAddress, $0.count) }
}

func check(_ condition: Bool, _ what: String, line: Int = #line) throws {
    if !condition { throw Wrong(description: "line \(line): \(what)") }
}

func code(_ body: () async throws -> Void) async -> AviaryError.Code? {
    do {
        try await body()
        return nil
    } catch {
        return (error as? AviaryError)?.code
    }
}

let arguments = CommandLine.arguments
if arguments[2] == "nobody" {
    let late = await code {
        try await ZooKeeperClient.withTimeout(.milliseconds(300)) {
            _ = try await ZooKeeperClient.connect(arguments[1])
        }
    }
    say(late == .timedOut ? "done" : "wrong: \(String(describing: late))")
    exit(0)
}
if arguments[2] == "speed" {
    let numbers = arguments[3...].compactMap { Int($0) }
    try await Speed(
        servers: arguments[1], connectionCount: numbers[0], taskCount: numbers[1], seconds: numbers[2]
    ).run()
    exit(0)
}
do {
    var options = ZooKeeperClient.Options()
    if let text = getenv("SESSION_TIMEOUT") { options.sessionTimeoutMilliseconds = atol(text) }
    if let text = getenv("SASL_PASSWORD") { options.sasl = .digestMD5(user: "app", password: String(cString: text)) }
    if getenv("SASL_KERBEROS") != nil { options.sasl = .kerberos() }
    let client = try await ZooKeeperClient.connect(arguments[1], options: options)
    switch arguments[2] {
    case "calls":
        try await Calls(client: client).run()
        try await readmeExample(arguments[1])
        try await client.deleteTree("/config")
        try await client.deleteTree("/locks")
    case "views": try await checkViews(client)
    case "watches": try await Interruptions(client: client).watches()
    case "sessions": try await Interruptions(client: client).sessions()
    case "identity": try await Reconnection(client: client).identity()
    case "history": try await Reconnection(client: client).lostHistory()
    case "backlog": try await checkBacklog(client)
    case "outage": try await Reconnection(client: client).outage()
    default: try await Through(client: client, count: Int(arguments[3]) ?? 1_000).run()
    }
    try await client.close()
    say("done")
} catch {
    say("wrong: \(error)")
    exit(1)
}
