internal import CoreTypes
internal import ReplicaEngine
package import ZooKeeperWire

/// The ways in which a socket concludes `ClientSocket.authenticate`.
///
/// Invariant: a request is taken only after all earlier authentications have completed, so it is checked against exactly
/// those identities.
package struct LoginReplies {
    private let connection: Connection
    private var gateway: WireGateway { connection.gateway }

    package init(_ connection: Connection) { self.connection = connection }

    /// Holds back the later requests while another thread verifies credentials.
    package func beginCheck() { gateway.scheduler.suspend(connection, on: .login) }

    /// Lets them continue at the end of this turn.
    package func endCheck() { gateway.scheduler.wake(connection, from: .login) }

    package func accept(_ header: RequestHeader) {
        let action = connection.machine.receivedAuth(header, isProven: true, at: gateway.now)
        connection.act(action, on: header, body: RawSpan())
    }

    /// The connection closes after the reply.
    package func refuse(_ header: RequestHeader, with error: ErrorCode) {
        connection.act(connection.machine.refuse(header, with: error, at: gateway.now), on: header, body: RawSpan())
    }

    /// Answers a SASL step.
    package func answer(_ header: RequestHeader, token: [UInt8]?) {
        let body = ByteBuilder()
        body.append(juteBytes: token)
        connection.act(connection.machine.receivedSASLStep(header, at: gateway.now), on: header, body: body.bytes)
    }

    /// Takes `addauth reads linearizable` or `addauth reads local`, which set the session's read consistency and add no
    /// identity. The option uses an auth packet because every client library can send one, and resends it after
    /// reconnecting.
    ///
    /// - Returns: false for other credentials. Otherwise the caller must accept the request.
    package func takeReadSetting(scheme: [UInt8], _ credentials: [UInt8]) -> Bool {
        let isLinearizable = credentials.elementsEqual("linearizable".utf8)
        guard scheme.elementsEqual("reads".utf8), isLinearizable || credentials.elementsEqual("local".utf8) else {
            return false
        }
        // A standalone server's reads are always linearizable.
        connection.intake.readsAreLinearizable = isLinearizable && connection.engine.isClustered
        connection.machine.readsAreLinearizable = connection.intake.readsAreLinearizable
        return true
    }
}
