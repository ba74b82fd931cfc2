import ArgumentParser
import Clustering
import HTTPPort
import NIOCore
import NIOPosix

/// What `Tools/package/pod` asks.
struct PodCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pod", abstract: "For the Helm chart.", shouldDisplay: false,
        subcommands: [Step.self, MayStop.self, Idle.self])

    /// Prints the next change of the server list, if there is one.
    struct Step: AsyncParsableCommand {
        @Argument var directory: String
        @Option var replicas: UInt8

        func run() async throws {
            let view = try await ClusterView(.local(directory))
            guard view.outage == nil, let (action, ids) = view.scaling.step(replicas: Int(replicas)) else { return }
            print(([action.rawValue] + ids.map(String.init)).joined(separator: " "))
        }
    }

    /// Exits as `cluster ok-to-stop` does, and prints the reason.
    struct MayStop: AsyncParsableCommand {
        @Argument var directory: String
        @Option var replicas: Int?
        /// The first pod, which always remains. A removed server may not learn that its removal is complete.
        @OptionGroup var first: ServerOptions

        func run() async throws {
            let scaling = try await ClusterView(.local(directory)).scaling
            switch scaling.stopCondition(replicas: replicas) {
            case .nothing: return
            case .permission:
                let (code, reasons) = try await OKToStopCommand.ask(.local(directory))
                print(reasons[0])
                throw code
            case .removal:
                let view = try? await ClusterView(ServerLink(directory: nil, first, anyOfList: false))
                if view?.scaling.hasRemoved(scaling.own) == true { return }
                print("server \(scaling.own) is still a member; its removal needs all remaining pods to be ready")
                throw ExitCode.failure
            }
        }
    }

    /// Answers the probes of a pod that runs no server: it is alive, but not ready.
    struct Idle: AsyncParsableCommand {
        @Argument var reason: String

        func run() async throws {
            let loop = MultiThreadedEventLoopGroup(numberOfThreads: 1).next()
            _ = try await HTTPListener.start(host: "0.0.0.0", port: 8080, on: loop) { [reason] request in
                loop.makeSucceededFuture(.text(reason + "\n", status: request.path == "/livez" ? 200 : 503))
            }
            while true { try await Task.sleep(for: .seconds(3_600)) }
        }
    }
}
