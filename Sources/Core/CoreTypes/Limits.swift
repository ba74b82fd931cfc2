/// All limits of the engine and the protocols.
///
/// A configurable limit has both its default and its ceiling here. Each comment states what happens when the limit is
/// reached.
package enum Limits {
    // MARK: Client protocol

    /// Default maximum size of a request frame (`jute.maxbuffer`). A larger frame closes the connection.
    package static let frameByteCountDefault = 1_048_575
    /// The highest allowed `jute.maxbuffer`. A command must fit into one group of the transaction log, so the log uses
    /// larger segments when the setting exceeds 16 MiB.
    package static let frameByteCountCeiling = 64 * 1_048_576
    /// Maximum size of one write through the embedded API, including all paths, data and ACLs. A larger write is
    /// rejected.
    package static let embeddedWriteByteCountMax = 16 * 1_048_576
    /// Maximum size of a frame from a client that has no session yet. A larger frame closes the connection.
    package static let firstFrameByteCountMax = 65_536
    /// A request above this size counts towards `largeFramesByteCountMax` while the server receives it.
    package static let largeFrameByteCountMin = 1_048_576
    /// Maximum combined size of the large requests being received and all requests waiting to be written. A request
    /// that would exceed this limit closes its connection.
    package static let largeFramesByteCountMax = 512 * 1_048_576
    /// Maximum size of a path. A longer path is rejected with BADARGUMENTS.
    package static let pathByteCountMax = 65_535
    /// Maximum TTL of a znode: 40 bits of milliseconds, almost 35 years. A longer TTL is rejected with BADARGUMENTS.
    package static let ttlMillisecondsMax: Int64 = 0xFF_FFFF_FFFF
    /// Maximum number of components in a path. A deeper path is rejected with BADARGUMENTS.
    package static let pathDepthMax = 1_024
    /// Maximum number of entries in an ACL. A longer ACL is rejected with INVALIDACL.
    package static let aclEntryCountMax = 1_024
    /// Maximum number of operations in a multi. A longer multi is rejected with BADARGUMENTS.
    package static let multiOperationCountMax = 65_536
    /// Default maximum number of connections per client address (`maxClientCnxns`). The server closes further
    /// connections.
    package static let connectionsPerAddressDefault = 60
    /// Maximum number of client connections (`maxCnxns`). The server closes further connections.
    package static let connectionCountMax = 65_536
    /// Number of outstanding requests at which the server stops reading from a connection.
    package static let outstandingRequestsPerConnectionMax = 4_096
    /// Maximum size of a `multiRead` or list response, and of the watch events that a client has not read yet.
    package static let unreadReplyByteCountMax = 64 * 1_048_576
    /// Maximum number of watches per connection. A further watch closes the connection.
    package static let watchesPerConnectionMax = 1_048_576
    /// Maximum number of sessions. Further sessions are rejected.
    package static let sessionCountMax = 1_048_576

    // MARK: Cluster

    /// The highest replica number. A server with a higher ID (`server.N`, `myid`) is mapped to one; see `ServerID`.
    package static let replicaNumberMax = 254
    /// Size range of the secret that the replicas share. A configuration with a shorter or longer secret is rejected.
    package static let peerSecretByteCountMin = 16
    package static let peerSecretByteCountMax = 4_096

    // MARK: Consensus and log

    /// Size above which no further command is added to a proposal.
    package static let proposalByteCountSoftMax = 17 * 1_048_576
    /// Maximum size of a proposal: the largest command plus its framing.
    package static let proposalByteCountMax = 65 * 1_048_576
    /// Maximum number of descendants that one recursive delete removes. A larger delete is rejected with NOTEMPTY.
    package static let removalCountMax = 100_000
    /// Maximum combined size of the paths that one recursive delete removes.
    package static let removalByteCountMax = 16 * 1_048_576
    /// Maximum number of commands in a proposal.
    package static let proposalCommandCountMax = 8_192
    /// Maximum number of slots that are proposed but not yet applied. Batches share slots long before it is reached.
    package static let windowSlotCountMax = 256
    /// Maximum size of the values that are proposed but not yet chosen.
    package static let windowByteCountMax = 64 * 1_048_576
    /// Maximum size of the proposals that wait to be synced to a replica's own disk. Above it, the replica accepts no
    /// more proposals until half of them are written, and a leader transfers leadership. The limit exceeds
    /// `windowByteCountMax`, the most that a leader can have proposed but not chosen. A leader therefore reaches it
    /// only if its followers choose slots faster than its own disk syncs them, not if all disks are equally slow.
    package static let undurableByteCountMax = 96 * 1_048_576
    /// Maximum size of the chosen values that wait to be applied because the store applies backpressure. Above it, the
    /// replica accepts no more values.
    package static let unappliedByteCountMax = 96 * 1_048_576
    /// Maximum size of an encoded membership, in a command and in the tree. 64 members need 1,154 bytes. A command with
    /// a larger membership has no effect.
    package static let membershipByteCountMax = 2_048
    /// Maximum size of an encoded server list, in a command and in the tree: 256 bytes for each of 64 servers.
    package static let serverListByteCountMax = 16_384
    /// Size above which a group of the transaction log is closed. The remaining records go into the next group.
    package static let groupByteCountSoftMax = 1_048_576

    // MARK: Peers

    /// Maximum number of accepted values in one promise. A promise with more is rejected.
    package static let promiseEntryCountMax = 65_536
    /// Maximum number of slot ranges in one promise for which the acceptor does not know what it accepted. A promise
    /// with more is rejected.
    package static let promiseRangeCountMax = 65_536
    /// Maximum size of a peer message, which is enough for the largest proposal. A larger message closes the
    /// connection.
    package static let peerBodyByteCountMax = proposalByteCountMax + 4_096
    /// Maximum size of the send queue for one peer. Above it, a large message is dropped and a small one closes the
    /// connection. The peer later requests the data that it missed.
    package static let peerQueueByteCountMax = 96 * 1_048_576
    /// Maximum size of the peer messages that wait for an embedded replica's thread, or for the event loop that sends
    /// them. Above it, the connection is closed, and the peer later requests the data that it missed.
    package static let peerInboxByteCountMax = 96 * 1_048_576
    /// Maximum memory that an empty queue of peer messages keeps allocated.
    package static let keptInboxByteCountMax = 1_048_576
    /// Maximum size of the greeting that starts a peer connection. A larger greeting closes the connection.
    package static let peerGreetingByteCountMax = 16_384
    /// Timeout from the start of a peer connection to the end of its handshake. A slower connection is closed.
    package static let peerHandshakeMillisecondsMax = 5_000
    /// Maximum number of unauthenticated connections on the peer port. A further connection closes the oldest one.
    package static let unauthenticatedPeerCountMax = 64
    /// Amount of transaction log that a cluster member retains so that absent peers can catch up. It holds more than a
    /// million small writes.
    package static let logTailByteCountForPeers = 512 * 1_048_576

    /// Maximum number of slots that are accepted but not applied, each of which takes about a KiB of memory. Above it, a
    /// replica accepts no more values.
    package static let pendingSlotCountMax = unappliedByteCountMax / 1_024
    /// Maximum number of proposals that a lagging replica keeps until it has caught up enough to accept them.
    package static let earlySlotCountMax = 32_768
    /// Maximum number of command batches that wait at the leader to be proposed. Above it, the leader drops batches
    /// that other replicas forward, and they resend them.
    package static let waitingBatchCountMax = 16_384
    /// Combined size of the command batches waiting to be proposed at which the leader drops batches that other
    /// replicas forward. It lets four followers each have `windowByteCountMax` bytes outstanding.
    package static let waitingByteCountMax = 4 * windowByteCountMax
    /// Maximum size of the description that a replica sends about itself during bootstrap.
    package static let bootstrapByteCountMax = 8_192
    /// Maximum size of the part of a snapshot in one message. Only one such message is in flight at a time.
    package static let snapshotPieceByteCountMax = 1_048_576

    // MARK: Store

    /// Size of the active delta at which a checkpoint starts.
    package static let deltaByteCountCheckpoint = 24 * 1_048_576
    /// Combined size of the active and frozen deltas at which writers wait for the checkpoint. A follower applies the
    /// writes of a faster quorum up to one and a half times this size.
    package static let deltaByteCountMax = 64 * 1_048_576
    /// Number of commands since the last checkpoint at which a new checkpoint starts. This keeps log replay short.
    package static let commandsPerCheckpointMax = 250_000
    /// The estimated time to replay the log since the last checkpoint, as a restart would, at which a new checkpoint
    /// starts.
    package static let replayMillisecondsCheckpoint: UInt64 = 100
    /// A store up to this size has all its pages verified each time it is opened.
    package static let auditedAtOpenByteCountMax = 64 * 1_048_576
    /// Maximum size of a name that fits into a store key. Longer names use a hashed key.
    package static let inlineNameByteCountMax = 503
    /// Maximum size of the znode data that is stored in the row. Longer data is stored in separate chunks.
    package static let inlineDataByteCountMax = 1_024
}
