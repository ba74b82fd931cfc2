import ArgumentParser
import ConfigurationParser
import ControlSocket
import CoreTypes
import Glibc
import NIOCore
import NIOPosix
import PosixIO
import ReplicaEngine
import Synchronization
import SystemPackage
import TLS
import ToolOutput
import ZooKeeperMigration
import ZooKeeperServer

/// `import-zookeeper --follow`: keeps a directory current, and executes the checks and the cutover that other commands
/// request over its control socket.
final class FollowProcess: Sendable {
    private typealias Request = (message: ControlMessage, response: EventLoopPromise<ControlResponse>)

    private let source: FollowSource
    private let requests = Mutex<[Request]>([])
    private let wake = WakeSignal()
    private let loop = MultiThreadedEventLoopGroup.singleton.next()

    private var feed: FollowFeed { source.feed }

    init(_ source: FollowSource) { self.source = source }

    /// Returns after the cutover.
    func run(into new: NewDirectory, json: Bool) async throws {
        let configuration = source.zooKeeper.configuration
        if let refusal = configuration.saslRefusal { throw ConfigurationError(problems: [refusal]) }
        _ = try configuration.quorumTLS().map(TLSKeys.load)
        let isStandalone = configuration.servers.isEmpty
        if isStandalone { _ = try source.zooKeeper.directory() }
        let directory = try FollowedDirectory(new, feed: feed)
        let listener = try await ControlListener.start(in: source.folder.string, on: loop) { self.enqueue($0) }
        DedicatedThread(name: "receiver") { [source, position = directory.position, time = directory.time] in
            if isStandalone {
                source.followFiles(after: position, time: time)
            } else {
                source.followLeaders(after: position)
            }
        }.detach()
        if !isStandalone { DedicatedThread(name: "parents") { [source] in source.findParents() }.detach() }
        DedicatedThread(name: "status") { [source] in
            if !source.isSupervised { FollowReport(json: json).run(source.feed) }
            _ = try? InputFile.bytes(of: "-")
            kill(getpid(), SIGTERM)
        }.detach()
        let result = Result { try serve(directory) }
        // The event loop sends the last response before it closes the listener.
        await listener.stop()
        try result.get()
        printError("cut over; the directory no longer follows ZooKeeper")
    }

    private func enqueue(_ message: ControlMessage) -> EventLoopFuture<ControlResponse> {
        var status = feed.status
        if message["command"] == "status" {
            // A copy that waits for a second snapshot makes no progress without a leader.
            if status.link == .disconnected, !status.unlistedCloses.isEmpty { status.isLoading = false }
            let answer = ControlMessage(
                ("state", status.phase.rawValue), ("line", FollowReport.line(status)),
                ("znodes", "\(status.znodeCount)"), ("lag_ms", "\(status.lagMilliseconds)"))
            return loop.makeSucceededFuture(ControlResponse(answer))
        }
        guard !status.isLoading || message["command"] == "barrier" else {
            let error = EngineError(
                .stopped, "the copy is still being loaded; try again when the import has finished loading")
            return loop.makeSucceededFuture(ControlResponse(ControlMessage(error)))
        }
        let response = loop.makePromise(of: ControlResponse.self)
        requests.withLock { $0.append((message, response)) }
        wake.signal()
        return response.futureResult
    }

    private func serve(_ directory: FollowedDirectory) throws {
        while true {
            _ = wake.wait(nanoseconds: 20_000_000)
            try directory.advance()
            guard let (request, response) = requests.withLock({ $0.isEmpty ? nil : $0.removeFirst() }) else { continue }
            var isFinal = false
            do {
                guard request["command"] == "cutover" else {
                    response.succeed(ControlResponse(try query(request, directory)))
                    continue
                }
                let plan = try plan(request, directory)
                var fields: [(name: String, value: String)] = [
                    ("server", "\(plan.tail.server)"), ("transactions", "\(plan.transactionCount)"),
                    ("last_zxid", "\(plan.lastZxid.rawValue)"),
                ]
                guard request["dry-run"] == "false" else {
                    response.succeed(ControlResponse(ControlMessage(fields)))
                    continue
                }
                try directory.addTail(plan)
                isFinal = true
                let (base, sessionCount) = try directory.cutOver(plan)
                fields += [("sessions", "\(sessionCount)"), ("base", base.text)]
                return response.succeed(ControlResponse(ControlMessage(fields)))
            } catch {
                response.succeed(ControlResponse(ControlMessage(error)))
                if isFinal { throw error }
            }
        }
    }

    private func plan(_ request: ControlMessage, _ directory: FollowedDirectory) throws -> CutoverPlan {
        let zooKeeper = try source.zooKeeper.reread()
        // The stop of a fenced server was verified, and its failing restarts open its ports for a moment.
        if request["fenced"] != "true" { try zooKeeper.refuseRunningServers() }
        if !zooKeeper.isStandalone { try requireNoLeader() }
        let tails = try tails(of: request)
        // A new machine has no ZooKeeper directory.
        if let own = try? zooKeeper.configuration.ownEntry(), let files = try? zooKeeper.directory() {
            for tail in tails where tail.server == own.member.id.rawValue { try tail.requireCurrent(in: files) }
        }
        return try directory.plan(tails, quorum: zooKeeper.quorum)
    }

    /// Waits briefly, because the receiver may not have noticed yet that the leader has stopped.
    private func requireNoLeader() throws {
        let end = ContinuousClock.now + .seconds(2)
        while case let status = feed.status, status.link != .disconnected {
            if .now > end { throw ZooKeeperSource.running("at \(status.detail), to which this import is connected") }
            usleep(10_000)
        }
    }

    private func tails(of request: ControlMessage) throws -> [ZooKeeperTail] {
        try ZooKeeperTail.all(in: source.folder.appending(request["tails"] ?? ""))
    }

    private func query(_ request: ControlMessage, _ directory: FollowedDirectory) throws -> ControlMessage {
        switch request["command"] {
        case "barrier": return ControlMessage()
        case "mark": return ControlMessage(("zxid", "\(try directory.mark().rawValue)"))
        case "rehearse":
            let quorum = try source.zooKeeper.reread().quorum
            let fingerprint = try directory.rehearse(try tails(of: request), quorum: quorum, at: request.zxid)
            return ControlMessage(fingerprint.map { [("fingerprint", hexadecimal($0))] } ?? [])
        default: return try check(request, directory)
        }
    }

    private func check(_ request: ControlMessage, _ directory: FollowedDirectory) throws -> ControlMessage {
        guard request["command"] == "check", let limit = request["frame"].flatMap({ Int($0) }) else {
            throw EngineError(.stopped, "unknown request; use the aviaryctl that runs the import")
        }
        let check = MigrationCheck(frameByteCountMax: limit, hasSASL: request["sasl"] == "true")
        var problems = try check.problems(in: try directory.tree()) { requests.withLock { !$0.isEmpty } }
        let status = feed.status
        if status.link != .following { problems.append("the copy is not current: \(status.link): \(status.detail)") }
        if status.digest == .differs {
            problems.append(
                "the copy does not match ZooKeeper's digest; if that lasts, follow again into an empty directory")
        }
        return ControlMessage(problems.map { ("problem", $0) })
    }

    /// Sends a request to the process that follows into a directory. Prints a refusal, and throws its exit code.
    static func ask(_ request: ControlMessage, in directory: String) async throws -> ControlMessage {
        let folder = NewDirectory(directory, logDirectory: nil).followPath
        let response: ControlMessage
        do throws(ControlClient.NoServer) {
            response = try await ControlClient.ask(request, in: folder.string)
        } catch {
            throw ExitCode.unavailable.printing(
                "\(directory): no import responds: \(error.reason); run aviaryctl import-zookeeper --follow, which "
                    + "resumes its copy even if ZooKeeper has stopped")
        }
        guard let failure = response["failure"] else { return response }
        throw ExitCode(response["status"].flatMap { Int32($0) } ?? 1).printing("\(directory): \(failure)")
    }
}

extension ControlMessage {
    var zxid: Zxid { Zxid(rawValue: self["zxid"].flatMap { UInt64($0) } ?? 0) }

    fileprivate init(_ error: any Error) {
        self.init(("failure", "\(error)"), ("status", "\(ExitCode(migration: error).rawValue)"))
    }
}
