/// How the traffic with a peer is protected. The raw values appear in the status and in the server log.
package enum LinkEncryption: String, Sendable {
    /// Plain text: the peer runs release 0.6, or the servers are on one machine and have no secret.
    case none
    /// TLS 1.3, with a pre-shared key that is derived from the shared secret.
    case secret
    /// TLS with the certificates of both servers.
    case certificates
}
