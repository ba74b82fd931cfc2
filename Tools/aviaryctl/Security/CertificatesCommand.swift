import ArgumentParser
import CoreTypes
import PosixIO
import SystemPackage
import ToolOutput

struct CertificatesCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "certificates",
        abstract: "Issue, renew and revoke TLS certificates for servers and clients.",
        discussion: """
              aviaryctl certificates tls --server 1=zk1,10.0.0.1 --server 2=zk2 --server 3=zk3 --client billing

            This creates a CA in the folder tls, unless it has one, and a subfolder for each server and client. A \
            subfolder contains key.pem (the key and certificate), ca.pem (the trusted CA) and revoked.pem. Copy \
            tls/server-N to server N, and add to its zoo.cfg:

              aviary.tlsDirectory=/etc/aviary/tls
              secureClientPort=2281
              sslQuorum=true

            In ACLs, the client is x509:CN=billing. To connect: aviaryctl ls --server zk1:2281 --tls tls/client-billing

            To renew, run the command again and copy the files again. Running servers reload them. Do not copy \
            tls/authority.pem to the servers: it is the CA key, and can issue a certificate for any identity.
            """)

    @Argument(help: "The CA's folder, which is created if it is missing.") var directory: String
    @Option(
        name: .customLong("server"),
        help: ArgumentHelp("A server, with every name and address that clients use for it.", valueName: "N=host,..."))
    var servers: [String] = []
    @Option(name: .customLong("client"), help: ArgumentHelp("A client. Repeatable.", valueName: "name"))
    var clients: [String] = []
    @Option(
        help: ArgumentHelp("Revoke all certificates issued so far to server-N or client-NAME.", valueName: "folder"))
    var revoke: [String] = []
    @Option(help: "The validity of the certificates, in days.") var days = 825
    @Flag(help: "Print one JSON object per certificate.") var json = false

    func validate() throws {
        guard (1...3_650).contains(days) else { throw ValidationError("--days must be from 1 to 3650") }
        guard !directory.isEmpty, try holders().count + revoke.count > 0 else {
            throw ValidationError("specify a folder and at least one --server, --client or --revoke")
        }
    }

    private func holders() throws -> [ClusterCA.Holder] {
        func isName(_ text: String, signs: String) -> Bool {
            !text.isEmpty && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || signs.contains($0)) }
        }
        let servers = try servers.map { text in
            let parts = text.split(separator: "=", maxSplits: 1)
            let hosts = parts.last?.split(separator: ",").map(String.init) ?? []
            guard parts.count == 2, let number = Int(parts[0]), number >= 0,
                !hosts.isEmpty,
                hosts.allSatisfy({ HostAddress($0) != nil || $0.count <= 253 && isName($0, signs: ".-_*") })
            else {
                throw ValidationError(
                    "--server \(text): expected a server ID and hosts without ports, such as 1=zk1,10.0.0.1")
            }
            return ClusterCA.Holder.server(number, hosts: hosts)
        }
        if let name = clients.first(where: { $0.count > 64 || !isName($0, signs: "._-@") }) {
            throw ValidationError(
                "--client \(name): a name must have 1 to 64 characters from a-z, A-Z, 0-9 and . _ - @")
        }
        return servers + clients.map { .client($0) }
    }

    private func file(_ name: String) -> SecretFile { SecretFile("\(directory)/\(name)") }

    func run() throws {
        var revoked = try file("revoked.pem").read() ?? ""
        for name in revoke {
            guard !name.contains("/"), let issued = try file("issued/\(name).pem").read() else {
                throw ValidationError(
                    """
                    --revoke \(name): \(directory) has issued no certificate with that name; expected server-N \
                    or client-NAME
                    """)
            }
            if !revoked.contains(issued) { revoked += issued }
        }
        let authority = try ClusterCA(file("authority.pem"), mayBeNew: try file("ca.pem").read() == nil)
        // Keep an existing ca.pem instead of regenerating it, because during a CA rotation it may contain a second CA.
        let trusted = try file("ca.pem").read() ?? authority.certificateText
        try file("ca.pem").write(trusted)
        for holder in try holders() {
            let made = try authority.issue(to: holder, days: days)
            // Record the certificate first, so that every certificate handed out can be revoked.
            let issued = file("issued/\(holder.folder).pem")
            try issued.write((try issued.read() ?? "") + made.certificate)
            try file("\(holder.folder)/key.pem").write(made.key + made.certificate)
            let folder = "\(directory)/\(holder.folder)"
            let object = jsonObject([
                ("folder", .text(folder)), ("subject", .text("CN=\(holder.name)")), ("expires", .text(made.expiry)),
            ])
            print(json ? object : "\(folder): CN=\(holder.name), until \(made.expiry.prefix(10))")
        }
        try file("revoked.pem").write(revoked)
        for folder in try RealFileSystem().list(FilePath(directory))
        where try file("issued/\(folder).pem").read() != nil {
            try file("\(folder)/ca.pem").write(trusted)
            try file("\(folder)/revoked.pem").write(revoked)
        }
        if !revoke.isEmpty {
            printError("revoked; copy \(directory)/revoked.pem to every server for the revocation to take effect")
        }
    }
}
