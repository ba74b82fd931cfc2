internal import AviaryCommon
internal import CoreTypes
internal import ZooKeeperWire

extension CallOutcome {
    /// Returns the reply without its header, or throws the error for the caller.
    func body(_ path: String, mode: NodeMode? = nil) throws(AviaryError) -> ResultBody {
        switch self {
        case .reply(.ok, let body, _): return body
        case .reply(let error, _, _): throw AviaryError(error, path: path, mode: mode)
        case .unknown:
            throw AviaryError(
                .outcomeUnknown,
                """
                \(path.short): the request was sent but not answered; it may or may not be applied, so check \
                before you retry
                """)
        case .givenUp: throw CallLimit.error(path.short)
        case .refused:
            throw AviaryError(
                .notReady, "\(path.short): no server is reachable, and too many requests are already waiting")
        case .failed(let count):
            throw AviaryError(
                .notReady,
                """
                \(path.short): the connection was lost \(count) times before the response; this request may be \
                the cause
                """)
        case .sessionOver:
            throw AviaryError(.sessionExpired, "\(path.short): not applied, because the session has ended")
        case .unauthenticated(let reason): throw AviaryError(.notAuthorized, "SASL authentication failed: \(reason)")
        case .closed: throw AviaryError(.closed, "the client is closed")
        }
    }
}

extension ResultBody {
    /// Decodes a reply.
    func decode<Value>(
        _ path: String, _ read: (inout JuteReader) throws(JuteError) -> Value
    ) throws(AviaryError) -> Value {
        do throws(JuteError) {
            var reader = JuteReader(bytes)
            return try read(&reader)
        } catch {
            throw AviaryError(.system, "\(path.short): cannot decode the server's response: \(error)")
        }
    }

    /// Decodes the reply to `getChildren`, and sorts the names.
    func childNames(of path: String) throws(AviaryError) -> [String] {
        try decode(path) { reader throws(JuteError) in
            var names: [[UInt8]] = []
            for _ in 0..<(try reader.vectorCount(elementByteCountMin: 4) ?? 0) {
                names.append([UInt8](copying: try reader.string()))
            }
            return names.sortedNames
        }
    }
}
