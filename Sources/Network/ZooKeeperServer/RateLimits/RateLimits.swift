import NIOCore

/// The allowances of a server's sessions, users and addresses.
///
/// An allowance exists while a connection uses it or it is not full, so reconnecting does not refill it.
final class RateLimits {
    struct Key: Hashable {
        var scope: RateLimitSettings.Scope
        var name: [UInt8]
    }

    final class Allowance {
        fileprivate let key: Key
        fileprivate var connectionCount = 0
        fileprivate var removal: Scheduled<Void>?
        var requests: TokenBucket
        var bytes: TokenBucket

        fileprivate init(_ key: Key, _ limit: RateLimitSettings.Limit) {
            self.key = key
            requests = TokenBucket(rate: limit.requestCount)
            bytes = TokenBucket(rate: limit.byteCount)
        }
    }

    private let settings: RateLimitSettings
    private let eventLoop: any EventLoop
    private var allowances: [Key: Allowance] = [:]
    /// The number of connections whose input waits for a rate limit.
    var backlogCount = 0

    /// With more allowances than this, one is forgotten as soon as its last connection closes.
    private static let countMax = 100_000

    /// Nil if nothing is limited.
    init?(_ settings: RateLimitSettings, eventLoop: any EventLoop) {
        guard !settings.limits.isEmpty else { return nil }
        (self.settings, self.eventLoop) = (settings, eventLoop)
    }

    /// Returns nil if the key's scope has no limit. The caller must `release` the result.
    func acquire(_ key: Key) -> Allowance? {
        guard let limit = settings.limits[key.scope] else { return nil }
        let allowance = allowances[key] ?? Allowance(key, limit)
        allowances[key] = allowance
        allowance.connectionCount += 1
        allowance.removal.take()?.cancel()
        return allowance
    }

    func release(_ allowance: Allowance, at now: Int64) {
        allowance.connectionCount -= 1
        guard allowance.connectionCount == 0 else { return }
        let (key, wait) = (allowance.key, max(allowance.requests.fullAt, allowance.bytes.fullAt) - now)
        guard wait > 0, allowances.count <= Self.countMax else { return allowances[key] = nil }
        allowance.removal = eventLoop.assumeIsolated().scheduleTask(in: .nanoseconds(wait)) {
            if self.allowances[key]?.connectionCount == 0 { self.allowances.removeValue(forKey: key)?.removal = nil }
        }
    }
}
