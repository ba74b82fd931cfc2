internal import Consensus

/// The first byte of a message. A number is never reused for another kind. 0 is unassigned, so that zeros never decode
/// as a message.
enum PeerMessageKind: UInt8, CaseIterable {
    case preVote = 1
    case preVoteReply = 2
    case prepare = 3
    case promise = 4
    case reject = 5
    case lead = 6

    case accept = 16
    case accepted = 17
    case chosen = 18
    case heartbeat = 19
    case heartbeatReply = 20
    case voted = 21

    case fetch = 32
    case learn = 33
    case unavailable = 34
    case fetchAccepted = 35
    case held = 36

    case readIndex = 48
    case readIndexReply = 49
    case askLease = 50
    case lease = 51
    case poll = 52
    case pollReply = 53

    case forward = 64
    case clock = 65
    case digest = 66
    case formation = 67
    case fetchSnapshot = 68
    case snapshotPiece = 69
    case admission = 70
    case standing = 71
    case synced = 72
    case history = 73
    case activity = 74
    case confirmation = 75
    case succession = 76
    case deadlines = 77

    case directory = 80
    case removed = 81
    case probe = 82
    case probeReply = 83
    case probeRequest = 84
    case lowSpace = 85
    case profile = 86
    case finalize = 87
    case rebalance = 88
    case spaceAllowance = 89
    case links = 90
    case stopVerdict = 91
    case diskState = 92
}

extension PeerMessageKind {
    init(_ message: PeerMessage) {
        switch message {
        case .consensus(let message): self.init(message)
        case .forward: self = .forward
        case .clock: self = .clock
        case .digest: self = .digest
        case .formation: self = .formation
        case .fetchSnapshot: self = .fetchSnapshot
        case .snapshotPiece: self = .snapshotPiece
        case .admission: self = .admission
        case .lowSpace: self = .lowSpace
        case .spaceAllowance: self = .spaceAllowance
        case .links: self = .links
        case .stopVerdict: self = .stopVerdict
        case .diskState: self = .diskState
        case .directory: self = .directory
        case .removed: self = .removed
        case .standing: self = .standing
        case .synced: self = .synced
        case .history: self = .history
        case .sessions(.activity): self = .activity
        case .sessions(.confirmation): self = .confirmation
        case .sessions(.succession): self = .succession
        case .sessions(.deadlines): self = .deadlines
        case .probes(.probe): self = .probe
        case .probes(.reply): self = .probeReply
        case .probes(.request): self = .probeRequest
        case .admin(.profile): self = .profile
        case .admin(.finalize): self = .finalize
        case .admin(.rebalance): self = .rebalance
        }
    }

    init(_ message: Message) {
        switch message {
        case .preVote: self = .preVote
        case .preVoteReply: self = .preVoteReply
        case .prepare: self = .prepare
        case .promise: self = .promise
        case .reject: self = .reject
        case .lead: self = .lead
        case .accept: self = .accept
        case .accepted: self = .accepted
        case .chosen: self = .chosen
        case .heartbeat: self = .heartbeat
        case .heartbeatReply: self = .heartbeatReply
        case .fetch: self = .fetch
        case .learn: self = .learn
        case .unavailable: self = .unavailable
        case .fetchAccepted: self = .fetchAccepted
        case .held: self = .held
        case .readIndex: self = .readIndex
        case .readIndexReply: self = .readIndexReply
        case .askLease: self = .askLease
        case .lease: self = .lease
        case .voted: self = .voted
        case .poll: self = .poll
        case .pollReply: self = .pollReply
        }
    }
}
