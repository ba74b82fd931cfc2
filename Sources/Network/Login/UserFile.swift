internal import Cryptography
internal import Synchronization

/// The users file, which stores passwords as slow, salted hashes; the article *Login* has the format.
///
/// Threads: any.
package final class UserFile: Sendable {
    /// One user, which is one line of the users file.
    package struct User: Equatable, Sendable {
        package let name: String
        /// Whether the user is exempt from all ACLs.
        package let isSuper: Bool
        /// The scrypt cost: its parameter N is 2 to this power, and computing a hash needs N KiB of memory.
        fileprivate var cost = 15
        fileprivate var salt = randomSecret()
        fileprivate var hash = ""

        package init(name: String, password: [UInt8], isSuper: Bool) throws(LoginError) {
            guard Self.isName(name) else {
                throw LoginError("a user name must have 1 to 64 characters from a-z, A-Z, 0-9 and . _ - @")
            }
            self.name = name
            self.isSuper = isSuper
            hash = try hashed(password)
        }

        fileprivate init?(line: Substring) {
            let parts = line.split(separator: ":", omittingEmptySubsequences: false).map(String.init)
            guard parts.count == 6, Self.isName(parts[0]), ["user", "super"].contains(parts[1]), parts[2] == "scrypt",
                let cost = Int(parts[3]), (10...18).contains(cost), parts[4].count >= 16, parts[5].count == 64
            else { return nil }
            (name, isSuper) = (parts[0], parts[1] == "super")
            (self.cost, salt, hash) = (cost, parts[4], parts[5])
        }

        package var line: String { "\(name):\(isSuper ? "super" : "user"):scrypt:\(cost):\(salt):\(hash)" }

        private static func isName(_ name: String) -> Bool {
            (1...64).contains(name.count)
                && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-@".contains($0)) }
        }

        fileprivate func hashed(_ password: [UInt8]) throws(LoginError) -> String {
            guard (1...1_024).contains(password.count) else { throw LoginError("a password must have 1 to 1024 bytes") }
            guard let key = scrypt(password: password, salt: Array(salt.utf8), cost: cost) else {
                throw LoginError("not enough memory to hash the password")
            }
            return key.hexadecimal
        }
    }

    /// The users, in the order of the file.
    package let users: [User]
    package let usersByName: [String: User]
    /// Caches verified passwords as HMACs under a per-process key, so a thousand reconnecting clients cost one slow
    /// hash.
    private let remembered = Mutex<[String: [UInt8]]>([:])
    private let key = Array((randomSecret() + randomSecret()).utf8)

    package init(parsing text: String, file: String) throws(LoginError) {
        var users: [User] = []
        let lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).map(Self.trimmed)
        for (index, line) in lines.enumerated() where !line.isEmpty && !line.hasPrefix("#") {
            guard let user = User(line: line), !users.contains(where: { $0.name == user.name }) else {
                throw LoginError(
                    """
                    \(file):\(index + 1): malformed or duplicate user entry; create entries with aviaryctl user \
                    add
                    """)
            }
            users.append(user)
        }
        self.users = users
        usersByName = Dictionary(uniqueKeysWithValues: users.map { ($0.name, $0) })
    }

    private static func trimmed(_ line: Substring) -> Substring {
        var line = line.drop(while: \.isWhitespace)
        while line.last?.isWhitespace == true { line.removeLast() }
        return line
    }

    package subscript(name: String) -> User? { usersByName[name] }

    /// Returns the user if `verify` has accepted this password before. It is fast.
    package func recall(_ name: String, password: [UInt8]) -> User? {
        let code = authenticationCode(for: password, key: key)
        return areEqualInConstantTime(remembered.withLock { $0[name] } ?? [], code) ? self[name] : nil
    }

    /// Verifies a password. This takes about 60 ms, even for an unknown user.
    package func verify(_ name: String, password: [UInt8]) throws(LoginError) -> User {
        if let user = recall(name, password: password) { return user }
        let hash = (try? (self[name] ?? users.first)?.hashed(password)) ?? ""
        // The error omits the name, which may be a password typed into the wrong field.
        guard let user = self[name] else { throw LoginError("no such user") }
        guard areEqualInConstantTime(Array(hash.utf8), Array(user.hash.utf8)) else {
            throw LoginError("wrong password", name: user.name)
        }
        remembered.withLock { $0[name] = authenticationCode(for: password, key: key) }
        return user
    }
}
