import ArgumentParser
import CoreTypes
import PosixIO
import SystemPackage

struct CertificatesCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "certificates",
        abstract: "Makes, renews and revokes the keys with which servers and clients speak TLS.",
        discussion: """
              aviaryctl certificates tls --server 1=zk1,10.0.0.1 --server 2=zk2 --server 3=zk3 --client billing

            makes an authority in tls, unless there is one, and a folder for each that is named, with key.pem (key and \
            certificate), ca.pem (whom it trusts) and revoked.pem. Copy tls/server-N to server N, and write into its zoo.cfg:

              aviary.tlsDirectory=/etc/aviary/tls
              secureClientPort=2281
              sslQuorum=true

            A client is x509:CN=billing in access lists: aviaryctl ls --server zk1:2281 --tls tls/client-billing

            To renew, run it again and copy again; servers take new files as they run. Keep tls/authority.pem away from the \
            servers: who has it can be anybody.
            """)

    @Argument(help: "The folder of the authority; made if it is missing.") var directory: String
    @Option(
        name: .customLong("server"),
        help: ArgumentHelp("A server, and all names and addresses that clients reach it by.", valueName: "N=host,..."))
    var servers: [String] = []
    @Option(name: .customLong("client"), help: ArgumentHelp("A client.", valueName: "name"))
    var clients: [String] = []
    @Option(help: ArgumentHelp("Revoke all that was made so far for server-N or client-NAME.", valueName: "folder"))
    var revoke: [String] = []
    @Option(help: "How long the certificates hold.") var days = 825
    @Flag(help: "One JSON object for each certificate.") var json = false

    func validate() throws {
        guard (1...3_650).contains(days) else { throw ValidationError("--days: from 1 to 3650") }
        guard !directory.isEmpty, try holders().count + revoke.count > 0 else {
            throw ValidationError("name a folder, and a --server, a --client, or whom to --revoke")
        }
    }

    private func holders() throws -> [Authority.Holder] {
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
                throw ValidationError("--server \(text): write its number and its hosts, without ports: 1=zk1,10.0.0.1")
            }
            return Authority.Holder.server(number, hosts: hosts)
        }
        if let name = clients.first(where: { $0.count > 64 || !isName($0, signs: "._-@") }) {
            throw ValidationError("--client \(name): a name has 1 to 64 of a-z, A-Z, 0-9 and . _ - @")
        }
        return servers + clients.map { .client($0) }
    }

    private func file(_ name: String) -> SecretFile { SecretFile("\(directory)/\(name)") }

    func run() throws {
        var revoked = try file("revoked.pem").read() ?? ""
        for name in revoke {
            guard !name.contains("/"), let issued = try file("issued/\(name).pem").read() else {
                throw ValidationError(
                    "--revoke \(name): \(directory) has made nothing of that name; write server-N or client-NAME")
            }
            if !revoked.contains(issued) { revoked += issued }
        }
        let authority = try Authority(file("authority.pem"), mayBeNew: try file("ca.pem").read() == nil)
        // It may name a second authority, while one takes the place of the other.
        let trusted = try file("ca.pem").read() ?? authority.certificateText
        try file("ca.pem").write(trusted)
        for holder in try holders() {
            let made = try authority.issue(to: holder, days: days)
            // First, so that nothing exists that could not be revoked.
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
            say("revoked; it counts where \(directory)/revoked.pem is copied to: do that for every server")
        }
    }
}
