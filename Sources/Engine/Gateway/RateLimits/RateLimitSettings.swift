/// The optional limits on the rate of a server's clients.
package struct RateLimitSettings: Sendable, Equatable {
    /// The connections that share a limit.
    package enum Scope: String, CaseIterable, Sendable {
        case session, user, address
    }

    /// Both are per second, and 0 means no limit.
    package struct Limit: Sendable, Equatable {
        package var requestCount: Int
        package var byteCount: Int

        package init(requestCount: Int, byteCount: Int) {
            (self.requestCount, self.byteCount) = (requestCount, byteCount)
        }
    }

    /// Has only the scopes that are limited.
    package var limits: [Scope: Limit] = [:]

    package init() {}
}
