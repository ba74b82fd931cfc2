import Consensus
import CoreTypes
import PeerWire
import ZooKeeperWire

/// The human-readable trace, for debugging a failed seed.
extension World {
    private var isListening: Bool { listener != nil && stepCount >= firstListenedStep }

    /// Sends one trace line to the listener, if there is one.
    func logEvent(_ text: @autoclosure () -> String) {
        guard isListening, let listener else { return }
        listener("\(now.rawValue) us  \(text())")
    }

    func logEvent(_ body: [UInt8], _ direction: @autoclosure () -> String) {
        guard isListening, let (message, payloadOffset) = decode(body) else { return }
        let payload = payloadOffset < body.count ? ", with \(body.count - payloadOffset) bytes" : ""
        logEvent("\(direction()): \(Self.plain("\(message)"))\(payload)")
    }

    /// Traces a message that a client sends.
    func logEvent(_ message: ClientMessage, on connection: ClientLink) {
        guard isListening else { return }
        let text =
            switch message {
            case .operation(let operation): history.describe(operation)
            case .connect(let request): "connect, session \(request.session.rawValue)"
            default: Self.plain("\(message)")
            }
        logEvent("client \(connection.client) to \(connection.replica + 1): \(text)")
    }

    /// Traces a message that a client receives.
    func logEvent(_ message: ReplicaMessage, on connection: ClientLink) {
        guard isListening else { return }
        let text =
            if case .answer(let operation, _, _) = message { "answer to #\(operation)" } else {
                Self.plain("\(message)")
            }
        logEvent("client \(connection.client) from \(connection.replica + 1): \(text)")
    }

    /// Shortens a description by removing module names and the names of types that only wrap a number.
    private static func plain(_ text: String) -> String {
        text.replacing(/[A-Za-z0-9]+\.(?=[A-Z])/, with: "")
            .replacing(/[A-Za-z]+\(rawValue: ([0-9]+)\)/) { "\($0.output.1)" }
            .replacing(/Ballot\(round: ([0-9]+), replica: ([0-9]+)\)/) { "\($0.output.1).\($0.output.2)" }
    }
}
