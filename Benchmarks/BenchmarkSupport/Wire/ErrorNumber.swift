/// The ZooKeeper error codes that this tool handles.
enum ErrorNumber {
    static let noNode: Int32 = -101
    static let noAuth: Int32 = -102
    static let badVersion: Int32 = -103
    static let nodeExists: Int32 = -110
    static let notEmpty: Int32 = -111
    static let authenticationRequired: Int32 = -124

    /// The code, with the cause and remedy if a running server's configuration can explain it.
    static func explained(_ code: Int32) -> String {
        let advice =
            switch code {
            case noAuth: ": the ACL forbids it; choose another --path, or pass a --login that the ACL permits"
            case noNode, nodeExists, notEmpty:
                ": another client may have changed the run's znodes, or the addresses belong to different clusters"
            case -108: ": the parent is ephemeral; choose another --path"
            case authenticationRequired:
                ": the server requires authentication; pass a --login of one of its users, or a certificate through --tls"
            case -125: ": a quota is exceeded; raise it, or choose another --path"
            default: ""
            }
        return "error \(code)\(advice)"
    }

    static func refusal(of request: String, _ code: Int32) -> BenchmarkError {
        BenchmarkError("\(request) failed with \(explained(code))")
    }
}
