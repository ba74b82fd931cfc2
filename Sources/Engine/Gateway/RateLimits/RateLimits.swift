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
        fileprivate var isRemovalScheduled = false
        var requests: TokenBucket
        var bytes: TokenBucket

        fileprivate init(_ key: Key, _ limit: RateLimitSettings.Limit) {
            self.key = key
            requests = TokenBucket(rate: limit.requestCount)
            bytes = TokenBucket(rate: limit.byteCount)
        }
    }

    var settings: RateLimitSettings { didSet { allowances = [:] } }
    private let host: any GatewayHost
    private var allowances: [Key: Allowance] = [:]
    /// The number of connections whose input waits for a rate limit.
    var backlogCount = 0

    /// With more allowances than this, one is forgotten as soon as its last connection closes.
    private static let countMax = 100_000

    init(_ settings: RateLimitSettings, _ host: any GatewayHost) { (self.settings, self.host) = (settings, host) }

    var isEmpty: Bool { settings.limits.isEmpty }

    /// Returns nil if the key's scope has no limit. The caller must `release` the result.
    func acquire(_ key: Key) -> Allowance? {
        guard let limit = settings.limits[key.scope] else { return nil }
        let allowance = allowances[key] ?? Allowance(key, limit)
        allowances[key] = allowance
        allowance.connectionCount += 1
        return allowance
    }

    func release(_ allowance: Allowance, at now: Int64) {
        allowance.connectionCount -= 1
        removeIfUnused(allowance, at: now)
    }

    private func removeIfUnused(_ allowance: Allowance, at now: Int64) {
        guard allowance.connectionCount == 0, allowances[allowance.key] === allowance else { return }
        let fullAt = max(allowance.requests.fullAt, allowance.bytes.fullAt)
        guard fullAt > now, allowances.count <= Self.countMax else { return allowances[allowance.key] = nil }
        guard !allowance.isRemovalScheduled else { return }
        allowance.isRemovalScheduled = true
        host.schedule(atNanoseconds: fullAt) { [self] in
            allowance.isRemovalScheduled = false
            removeIfUnused(allowance, at: max(host.nanoseconds, fullAt))
        }
    }
}
