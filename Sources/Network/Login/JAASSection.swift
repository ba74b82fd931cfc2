/// The server's section of a JAAS file: users with passwords, a keytab, or both.
///
/// ```
/// Server {
///     org.apache.zookeeper.server.auth.DigestLoginModule required user_app="secret";
/// };
/// ```
package struct JAASSection: Sendable, CustomReflectable {
    /// Keyed by user name.
    package var passwords: [String: String] = [:]
    private(set) var kerberos: Kerberos.Service?
    /// Whether the file has the section.
    package private(set) var exists = false

    package var isEmpty: Bool { passwords.isEmpty && kerberos == nil }

    /// Empty, because passwords must not appear in messages.
    package var customMirror: Mirror { Mirror(self, children: []) }

    /// The result is empty if the file has no such section. Errors give line numbers, and never quote a password.
    package init(named name: String, in text: String, file: String) throws(LoginError) {
        var words = JAASWords(text, file: file)
        while !(try words.isAtEnd()) {
            let isWanted = try words.word() == name
            exists = exists || isWanted
            try words.expect("{")
            while !(try words.takes("}")) {
                let module = try words.word()
                guard ["required", "requisite", "sufficient", "optional"].contains(try words.word().lowercased()) else {
                    throw words.error("expected required, requisite, sufficient or optional after the module name")
                }
                var options: [String: String] = [:]
                while !(try words.takes(";")) {
                    let key = try words.word()
                    try words.expect("=")
                    options[key] = try words.word()
                    // Refuse `${...}` variables, which Aviary does not expand. Used literally, the variable's name
                    // would be a guessable password.
                    if isWanted, options[key]?.contains("${") == true {
                        throw words.error("${...} is not expanded: write the value itself")
                    }
                }
                if isWanted { try take(module, options, words) }
            }
            _ = try words.takes(";")
        }
    }

    private mutating func take(_ module: String, _ options: [String: String], _ place: JAASWords) throws(LoginError) {
        // As in ZooKeeper, `user_` options count whatever the module's name.
        for (key, value) in options where key.hasPrefix("user_") && key != "user_" {
            passwords[String(key.dropFirst(5))] = value
        }
        guard module.hasSuffix("Krb5LoginModule") else { return }
        guard let keytab = options["keyTab"], let principal = options["principal"] else {
            throw place.error("Krb5LoginModule needs keyTab and principal")
        }
        let service = Kerberos.Service(keytab: keytab, principal: principal)
        do throws(LoginError) {
            try Kerberos(service).begin()
        } catch {
            throw place.error("\(principal) in \(keytab): \(error)")
        }
        kerberos = service
    }

    /// Picks the mechanism. ZooKeeper's protocol does not name it, but only Kerberos sends a non-empty first token.
    package func exchange(beginningWith token: [UInt8], naming: Kerberos.Naming) -> any SASLExchange {
        if let kerberos, !token.isEmpty || passwords.isEmpty { return Kerberos(kerberos, naming: naming) }
        return DigestMD5(passwords: passwords)
    }
}

/// A tokenizer for JAAS files that skips comments.
private struct JAASWords {
    private static let escapes: [Unicode.Scalar: Unicode.Scalar] = ["n": "\n", "r": "\r", "t": "\t"]

    private let all: [Unicode.Scalar]
    private var rest: ArraySlice<Unicode.Scalar>
    private let file: String

    init(_ text: String, file: String) {
        all = Array(text.unicodeScalars)
        rest = all[...]
        self.file = file
    }

    func error(_ text: String) -> LoginError {
        LoginError("\(file):\(all.dropLast(rest.count).count { $0 == "\n" } + 1): \(text)")
    }

    mutating func isAtEnd() throws(LoginError) -> Bool {
        while true {
            rest = rest.drop { $0.properties.isWhitespace }
            if rest.starts(with: ["/", "/"]) {
                rest = rest.drop { $0 != "\n" && $0 != "\r" }
            } else if rest.starts(with: ["/", "*"]) {
                guard let end = rest.dropFirst(2).firstRange(of: ["*", "/"]) else {
                    throw error("unterminated comment")
                }
                rest = rest[end.upperBound...]
            } else {
                return rest.isEmpty
            }
        }
    }

    mutating func takes(_ sign: Unicode.Scalar) throws(LoginError) -> Bool {
        guard !(try isAtEnd()), rest.first == sign else { return false }
        rest.removeFirst()
        return true
    }

    mutating func expect(_ sign: Unicode.Scalar) throws(LoginError) {
        guard try takes(sign) else { throw error("\(sign) is missing") }
    }

    mutating func word() throws(LoginError) -> String {
        guard try takes("\"") else {
            let word = rest.prefix { !$0.properties.isWhitespace && !"{};=\"".unicodeScalars.contains($0) }
            guard !word.isEmpty else { throw error("a name, a value or a ; is missing") }
            rest.removeFirst(word.count)
            return String(String.UnicodeScalarView(word))
        }
        var word = ""
        while rest.first != "\n", let scalar = rest.popFirst() {
            if scalar == "\"" { return word }
            let escaped = scalar == "\\" ? rest.popFirst() : nil
            word.unicodeScalars.append(escaped.map { Self.escapes[$0] ?? $0 } ?? scalar)
        }
        throw error("a quotation mark is missing")
    }
}
