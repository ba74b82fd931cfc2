package import NIOCore

/// An HTTP request: its path and query parameters.
package struct HTTPRequest: Sendable, Equatable {
    /// The percent-decoded path, without the query.
    package var path: String
    /// The percent-decoded query parameters, in request order.
    package var parameters: [(name: String, value: String)]
    /// The header `Authorization`.
    package var authorization: String?
    /// The client's address.
    package var client: SocketAddress?
    /// Whether both ends of the connection have loopback addresses. The client's address alone is not enough, because a
    /// sidecar proxy forwards remote requests from a loopback address.
    package var isOverLoopback = false
    /// Completes when the connection has closed.
    package var closed: EventLoopFuture<Void>?

    /// Fails if the target is not a path or has invalid escapes.
    ///
    /// - Parameter target: the target in the request line.
    package init?(target: String, authorization: String? = nil) {
        let parts = target.split(separator: "?", maxSplits: 1, omittingEmptySubsequences: false)
        guard target.hasPrefix("/"), let path = Self.decoded(parts[0], isForm: false) else { return nil }
        self.path = path
        self.authorization = authorization
        parameters = []
        for pair in parts.dropFirst().first?.split(separator: "&") ?? [] {
            let words = pair.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard let name = Self.decoded(words[0], isForm: true),
                let value = Self.decoded(words.count > 1 ? words[1] : "", isForm: true)
            else { return nil }
            parameters.append((name, value))
        }
    }

    /// The value of the first parameter with this name.
    package subscript(name: String) -> String? { parameters.first { $0.name == name }?.value }

    package static func == (one: HTTPRequest, other: HTTPRequest) -> Bool {
        one.path == other.path && one.authorization == other.authorization
            && one.parameters.elementsEqual(other.parameters) { $0 == $1 }
    }

    private static func decoded(_ text: Substring, isForm: Bool) -> String? {
        var (bytes, rest): ([UInt8], Substring.UTF8View) = ([], text.utf8)
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "%") {
                let digits = rest.prefix(2)
                guard digits.count == 2, digits.allSatisfy({ Character(Unicode.Scalar($0)).isHexDigit }),
                    let value = UInt8(String(decoding: digits, as: UTF8.self), radix: 16)
                else { return nil }
                bytes.append(value)
                rest = rest.dropFirst(2)
            } else {
                bytes.append(isForm && byte == UInt8(ascii: "+") ? UInt8(ascii: " ") : byte)
            }
        }
        return String(validating: bytes, as: UTF8.self)
    }
}

/// An HTTP response: a text or a file.
package struct HTTPResponse: Sendable {
    package var status: Int
    package var contentType: String
    package var body: ByteBuffer
    /// A file to send as the response body, instead of `body`.
    package var file: File?
    package var headers: [(name: String, value: String)] = []

    /// A file that exists and does not change while it is sent.
    package struct File: Sendable, Equatable {
        package var path: String
        package var byteCount: Int

        package init(path: String, byteCount: Int) {
            self.path = path
            self.byteCount = byteCount
        }
    }

    package init(status: Int = 200, contentType: String, body: String) {
        self.status = status
        self.contentType = contentType
        self.body = ByteBuffer(string: body)
    }

    package static func text(_ body: String, status: Int = 200) -> HTTPResponse {
        HTTPResponse(status: status, contentType: "text/plain; charset=utf-8", body: body)
    }

    package static func file(_ file: File, headers: [(name: String, value: String)]) -> HTTPResponse {
        var answer = HTTPResponse(contentType: "application/octet-stream", body: "")
        answer.file = file
        answer.headers = headers
        return answer
    }

    package static func json(_ body: String, status: Int = 200) -> HTTPResponse {
        HTTPResponse(status: status, contentType: "application/json", body: body)
    }

    /// A response that shares the memory of `body`.
    package static func json(_ body: ByteBuffer) -> HTTPResponse {
        var answer = json("")
        answer.body = body
        return answer
    }

    package static func html(_ body: String, status: Int = 200) -> HTTPResponse {
        HTTPResponse(status: status, contentType: "text/html; charset=utf-8", body: body)
    }
}
