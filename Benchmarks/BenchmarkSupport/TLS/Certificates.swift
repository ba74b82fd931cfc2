/// An authority of one run, and the identities that it signs for the servers and the generator: P-256, by `openssl`.
struct Certificates {
    private let directory: String

    var authorityPath: String { "\(directory)/ca.pem" }
    /// A key and its certificate in one file.
    var serverPath: String { "\(directory)/server.pem" }
    var clientPath: String { "\(directory)/client.pem" }

    init(directory: String) throws {
        self.directory = directory
        try make("ca", to: authorityPath, [])
        for name in ["server", "client"] {
            try make(
                name, to: "\(directory)/\(name).crt",
                [
                    "-CA", authorityPath, "-CAkey", "\(directory)/ca.key", "-addext", "basicConstraints=CA:FALSE",
                    "-addext", "subjectAltName=IP:127.0.0.1,DNS:localhost",
                ])
            let parts = ["key", "crt"].compactMap { TextFile.read("\(directory)/\(name).\($0)") }
            try TextFile.write(parts.joined(), to: "\(directory)/\(name).pem")
        }
    }

    private func make(_ name: String, to path: String, _ more: [String]) throws {
        try ChildProcess.run(
            try ChildProcess.find("openssl", package: "openssl"),
            [
                "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "7",
                "-subj", "/CN=\(name)", "-keyout", "\(directory)/\(name).key", "-out", path,
            ] + more, logPath: "\(directory)/openssl.log")
    }
}
