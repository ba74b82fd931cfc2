import NIOCore
import NIOPosix
import SystemPackage

/// Describes a socket error for an operator, without the names of NIO's functions and types.
package func socketErrorText(_ error: any Error) -> String {
    if let failure = error as? IOError { return "\(Errno(rawValue: failure.errnoCode))" }
    if let failure = error as? ChannelError, case .connectTimeout = failure { return "Connection timed out" }
    if let failure = error as? NIOConnectionError {
        return failure.connectionErrors.first.map { socketErrorText($0.error) } ?? "the host is unknown"
    }
    return String("\(error)".trimmingPrefix("SocketAddressError.UnknownHost: "))
}
