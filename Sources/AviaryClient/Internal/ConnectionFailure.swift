internal import NIOCore
internal import NIOPosix

/// Describes a connection error for users, without SwiftNIO's type and function names.
func connectionFailureReason(_ error: any Error) -> String {
    if let failure = error as? NIOConnectionError {
        guard let first = failure.connectionErrors.first else { return "cannot resolve \(failure.host)" }
        return connectionFailureReason(first.error)
    }
    if case .connectTimeout? = error as? ChannelError { return "the connection attempt timed out" }
    let text = "\(error)"
    // An `IOError` is described as "function(labels:): the system's message) (errno: N)".
    guard error is IOError, let separator = text.firstRange(of: ": ") else { return text }
    return String(text[separator.upperBound...].prefix { $0 != ")" })
}
