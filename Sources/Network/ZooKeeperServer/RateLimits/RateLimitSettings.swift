/// The optional limits on the rate of a server's clients.
struct RateLimitSettings: Sendable, Equatable {
    /// The connections that share a limit.
    enum Scope: String, CaseIterable, Sendable {
        case session, user, address
    }

    /// Both are per second, and 0 means no limit.
    struct Limit: Sendable, Equatable {
        var requestCount: Int
        var byteCount: Int
    }

    /// Has only the scopes that are limited.
    var limits: [Scope: Limit] = [:]
}

extension RateLimitSettings {
    init(_ values: SettingValues) {
        for scope in Scope.allCases {
            let limit = Limit(
                requestCount: values.number("aviary.rateLimit.\(scope.rawValue).requests", 0...100_000_000) ?? 0,
                byteCount: values.number("aviary.rateLimit.\(scope.rawValue).bytes", 0...100_000_000_000) ?? 0)
            if limit.requestCount > 0 || limit.byteCount > 0 { limits[scope] = limit }
        }
    }
}
