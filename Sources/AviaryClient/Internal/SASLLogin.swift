internal import AviaryCommon
internal import CoreTypes
internal import Login
internal import ZooKeeperWire

/// Runs one SASL authentication on one connection.
struct SASLLogin: Sendable {
    enum Step {
        /// The session must send this request, whose reply continues the authentication.
        case send(ClientCall)
        case authenticated
        /// The server refused the credentials.
        case rejected(String)
        /// The client could not continue, for example because the KDC is unreachable. A retry may succeed.
        case failed(String)
    }

    let runtime: any ClientRuntime
    /// Called on the event loop. If the connection is lost, there may be no final step.
    let report: @Sendable (Step) -> Void

    func run(_ client: any SASLClient, challenge: [UInt8] = []) {
        // Kerberos reads files and waits for the KDC, which must not block the event loop.
        runtime.offload {
            let step = respond(client, to: challenge)
            runtime.execute { report(step) }
        }
    }

    private func respond(_ client: any SASLClient, to challenge: [UInt8]) -> Step {
        var client = client
        do throws(LoginError) {
            guard let token = try client.respond(to: challenge) else { return .authenticated }
            let body = ByteBuilder()
            body.append(juteBytes: token)
            return .send(
                ClientCall(operation: .sasl, body: [UInt8](copying: body.bytes)) { [client] in take($0, client) })
        } catch {
            return .failed(error.description)
        }
    }

    private func take(_ outcome: CallOutcome, _ client: any SASLClient) {
        switch outcome {
        case .reply(.ok, let body, _):
            let challenge = try? body.decode("SASL") { reader throws(JuteError) in [UInt8](copying: try reader.string())
            }
            guard let challenge else { return report(.failed("the server's response is malformed")) }
            run(client, challenge: challenge)
        case .reply(.unimplemented, _, _):
            report(.rejected("the server has no SASL users; give it a JAAS file, or connect without SASL"))
        case .reply:
            report(.rejected("the server rejected the credentials; compare them with the server's JAAS file"))
        default: break
        }
    }
}
