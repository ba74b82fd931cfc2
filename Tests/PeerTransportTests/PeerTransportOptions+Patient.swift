@testable import PeerTransport

extension PeerTransportOptions {
    /// Timeouts longer than any test runs, so that a busy machine triggers no timeout that the test did not set itself.
    static var patient: PeerTransportOptions {
        var options = PeerTransportOptions()
        options.handshakeMillisecondsMax = 1_200_000
        options.unacknowledgedMillisecondsMax = 1_200_000
        return options
    }
}
