/// The ZooKeeper error codes that this tool handles.
enum ErrorNumber {
    static let noNode: Int32 = -101
    static let badVersion: Int32 = -103
    static let nodeExists: Int32 = -110
    static let notEmpty: Int32 = -111
    static let authenticationRequired: Int32 = -124

    /// The code, with the cause and remedy if a running server's configuration can explain it.
    static func explained(_ code: Int32) -> String {
        let advice =
            switch code {
            case -102: ": the ACL forbids it; pass --login, or choose a --path that this client may write to"
            case -108: ": the parent is ephemeral; choose another --path"
            case authenticationRequired:
                ": the server requires authentication; pass --login, or --tls with a client folder"
            case -125: ": a quota is exceeded; lower --keys, or choose another --path"
            default: ""
            }
        return "error \(code)\(advice)"
    }

    static func refusal(of request: String, _ code: Int32) -> BenchmarkError {
        BenchmarkError("\(request) failed with \(explained(code))")
    }
}
