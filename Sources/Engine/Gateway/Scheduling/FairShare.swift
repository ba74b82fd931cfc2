internal import CoreTypes

/// Limits the cost of the requests that one connection executes or submits before the event loop serves the others.
///
/// Small shares cost throughput, so they apply only while they help: when another client has recently sent a single
/// request and waited for its reply.
struct FairShare {
    private let usualCost: Int
    /// The smallest share.
    let contendedCost: Int
    private var lightClient = AttachmentID.none
    private var lightUntil: Int64 = 0

    static let bytesPerUnit = 1_024
    static let queuedByteCountMin = 1 << 20
    private static let lightNanoseconds: Int64 = 200_000_000

    init(cost: Int, contendedCost: Int) { (usualCost, self.contendedCost) = (cost, contendedCost) }

    /// The unit of cost is one small request, which takes a few microseconds.
    static func cost(requestCount: Int, byteCount: Int, znodeCount: Int) -> Int {
        requestCount + byteCount / bytesPerUnit + znodeCount / 8
    }

    mutating func noteSingleRequest(from attachment: AttachmentID, at now: Int64) {
        (lightClient, lightUntil) = (attachment, now + Self.lightNanoseconds)
    }

    func hasLightClient(at now: Int64) -> Bool { now < lightUntil }

    private func isContended(for attachment: AttachmentID, at now: Int64) -> Bool {
        hasLightClient(at: now) && attachment != lightClient
    }

    /// The cost after which a connection yields.
    func cost(for attachment: AttachmentID, at now: Int64) -> Int {
        isContended(for: attachment, at: now) ? contendedCost : usualCost
    }

    /// A connection's share of the write queue. Other clients' writes wait for at most this much, plus one request.
    func queuedByteCount(for attachment: AttachmentID, at now: Int64) -> Int {
        isContended(for: attachment, at: now) ? Self.queuedByteCountMin : 4 << 20
    }
}
