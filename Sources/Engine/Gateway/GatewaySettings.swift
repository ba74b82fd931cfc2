internal import CoreTypes
internal import ReplicaEngine
internal import ZnodeTree

/// The limits of a `WireGateway`. The first group comes from the server's configuration, which documents it.
package struct GatewaySettings: Sendable {
    package var sessionTimeoutMilliseconds = 6_000...60_000
    package var connectTimeoutMilliseconds = 10_000
    package var frameByteCountMax = Limits.frameByteCountDefault
    package var outstandingRequestCountMax = Int.max
    package var outstandingRequestsPerConnectionMax = Limits.outstandingRequestsPerConnectionMax
    package var unreadReplyByteCountMax = Limits.unreadReplyByteCountMax
    package var watchesPerConnectionMax = Limits.watchesPerConnectionMax
    package var rateLimits = RateLimitSettings()
    package var slowRequestMilliseconds = 500
    package var usesBackoff = true
    package var readsAreLinearizable = false
    package var allowsReadOnlyMode = false
    package var isAudited = false
    package var serverNumber = 0
    /// The memory of the machine or container.
    package var memoryByteCount = Int.max
    /// False if writing to a socket early gains nothing, because another thread does it.
    package var answersAtOnce = true
    /// The gateway's thread syncs the transaction log itself only if a sync takes less than this. For such a fast sync,
    /// handing the work to the log's thread and back would be a large share of the latency.
    package var fastSyncNanoseconds: UInt64 = 500_000

    // The simulator lowers these, so that its small requests reach every kind of `Wait`.

    /// The cost after which a connection yields, and that cost while another client sends single requests.
    package var shareCost = 2_048
    package var contendedShareCost = 32
    /// With this much pending output, a connection answers no more requests until the client has read it, because a few
    /// bytes of requests can ask for a gigabyte of replies.
    package var outputByteCountPause = 2 << 20
    /// The output buffer that every connection may keep.
    package var keptOutputByteCountMax = 1 << 16
    /// The requests of a connection that may wait for its earlier writes; 16 times as many if their replies are small.
    package var keptRequestCountMax = 64
    /// Replaces the limits of the `MemoryBudget`: large reads wait from this size, and no connection is closed for its size.
    package var memoryWaitByteCount: Int?
    /// A read that costs more is encoded on another thread.
    package var smallReadCostMax = ScanCost.smallMax
    /// Connections share one copy of a list of this size.
    package var sharedByteCountMin = 32 << 10
    /// The connections that get watch events, and the watches that are set, between two polls.
    package var notifiedCountMax = 256
    package var newWatchCountMax = 2_048

    package init() {}

    /// The frame size limit of a client that has yet to authenticate. It is large enough for a Kerberos ticket that lists
    /// many groups.
    package static let loginFrameByteCountMax = 65_536

    /// The frame size limit of a ClickHouse Keeper client. ClickHouse does not split a `multiRead`, and one may list every
    /// part of a table: 100,000 paths of about 130 bytes.
    var keeperFrameByteCountMax: Int { max(frameByteCountMax, 16 << 20) }

    /// The total size of the large requests that are arriving or waiting. It always has room for the largest one.
    package var largeFramesByteCountMax: Int {
        min(Limits.largeFramesByteCountMax, max(memoryByteCount / 4, 2 * keeperFrameByteCountMax))
    }

    /// The input that all connections may buffer while a rate limit delays them.
    package var totalBacklogByteCount: Int { min(256 << 20, memoryByteCount / 16) }

    /// The memory for the watches of all connections.
    var watchByteCountMax: Int { memoryByteCount / 3 }

    /// The buffers of all connections may take a quarter of the memory. They always have room for the largest request and reply.
    var memoryLimits: MemoryBudget.Limits {
        if let memoryWaitByteCount {
            return MemoryBudget.Limits(waitByteCount: memoryWaitByteCount, closeByteCount: .max, smallByteCountMax: 4)
        }
        let wait = EngineOptions.memoryShare(of: memoryByteCount)
        let largest = max(keeperFrameByteCountMax, unreadReplyByteCountMax)
        return MemoryBudget.Limits(waitByteCount: wait, closeByteCount: wait + max(wait, largest + wait / 4))
    }
}
