import ControlSocket

/// The commands that operate a server. Over the client port they need a superuser, because they can read or endanger
/// the whole tree. `ClientAdministration` has the other commands.
enum ControlCommand: String {
    case status, cluster, jobs, compact, scrub, snapshot, finalize, drain, rebalance, reload
    case changeCluster = "change-cluster"
    case discardTornWrites = "discard-torn-writes"
    case okToStop = "ok-to-stop"
    case moveLead = "move-lead"
    case clientPorts = "client-ports"

    init?(_ request: ControlMessage) { self.init(rawValue: request["command"] ?? "") }

    /// Whether the request only asks for the state or for a plan.
    func isQuery(_ request: ControlMessage) -> Bool {
        switch self {
        case .status, .cluster, .clientPorts: true
        case .jobs: request["cancel"] == nil
        case .changeCluster, .finalize: request["version"] == nil
        case .discardTornWrites: request["slot"] == nil
        case .drain: request["rate"] == nil
        case .compact, .scrub, .snapshot, .rebalance, .reload, .moveLead, .okToStop: false
        }
    }
}
