import Gateway
internal import ZooKeeperServer

/// The keys that decide which requests the server serves, and how fast.
enum RequestSettings {
    static let keys: [ConfigurationKey] = [
        .honored(
            "readonlymode.enabled", atEnd: .flag { $0.allowsReadOnlyMode = $1 },
            note: "Does not need `localSessionsEnabled`."),
        .honored("admin.snapshot.enabled", atEnd: .flag(default: true) { $0.isSnapshotCommandEnabled = $1 }),
        .own(
            "aviary.rateLimit.session.requests aviary.rateLimit.session.bytes aviary.rateLimit.user.requests "
                + "aviary.rateLimit.user.bytes aviary.rateLimit.address.requests aviary.rateLimit.address.bytes",
            atEnd: .values { $0.rateLimits = RateLimitSettings($1) }),
        .own("aviary.backoff", atEnd: .flag(default: true) { $0.usesBackoff = $1 }),
        .own("aviary.slowRequestMilliseconds", atEnd: .number(0...86_400_000) { $0.slowRequestMilliseconds = $1 }),
        .honored(
            "request_throttle_max_requests requestThrottleLimit",
            atEnd: .text { server, text in
                // As in ZooKeeper, only a positive number sets a limit.
                guard let limit = Int(text), limit > 0 else { return }
                server.outstandingRequestCountMax = min(limit, server.outstandingRequestCountMax ?? .max)
            }, note: "The same as `globalOutstandingLimit`. The lower limit applies."),
    ]
}
