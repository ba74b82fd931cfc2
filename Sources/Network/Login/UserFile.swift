internal import Cryptography
internal import Synchronization

/// Users whose passwords the server keeps itself, as salted hashes that take long to try; the article *Login* has the format.
///
/// Threads: any.
package final class UserFile: Sendable {
    /// One line.
    package struct User: Equatable, Sendable {
        package let name: String
        /// Access lists do not bind this one.
        package let isSuper: Bool
        /// scrypt's N is 2 to this power; a hash takes N KiB.
        fileprivate var cost = 15
        fileprivate var salt = randomSecret()
        fileprivate var hash = ""

        package init(name: String, password: [UInt8], isSuper: Bool) throws(LoginError) {
            guard Self.isName(name) else { throw LoginError("a name has 1 to 64 of a-z, A-Z, 0-9 and . _ - @") }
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
            guard (1...1_024).contains(password.count) else { throw LoginError("a password has 1 to 1024 bytes") }
            guard let key = scrypt(password: password, salt: Array(salt.utf8), cost: cost) else {
                throw LoginError("there is no memory to hash a password")
            }
            return key.hexadecimal
        }
    }

    /// In the order of the file.
    package let users: [User]
    /// Passwords that were right, under a key that dies with the process: a thousand clients that come back at once cost one hash.
    private let remembered = Mutex<[String: [UInt8]]>([:])
    private let key = Array((randomSecret() + randomSecret()).utf8)

    package init(parsing text: String, file: String) throws(LoginError) {
        var users: [User] = []
        let lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).map(Self.trimmed)
        for (index, line) in lines.enumerated() where !line.isEmpty && !line.hasPrefix("#") {
            guard let user = User(line: line), !users.contains(where: { $0.name == user.name }) else {
                throw LoginError(
                    "\(file):\(index + 1): no user, or one for the second time; aviaryctl user add writes such lines")
            }
            users.append(user)
        }
        self.users = users
    }

    private static func trimmed(_ line: Substring) -> Substring {
        var line = line.drop(while: \.isWhitespace)
        while line.last?.isWhitespace == true { line.removeLast() }
        return line
    }

    package subscript(name: String) -> User? { users.first { $0.name == name } }

    /// The user, if `verify` has taken this password before. Quick.
    package func recall(_ name: String, password: [UInt8]) -> User? {
        let code = authenticationCode(for: password, key: key)
        return areEqualInConstantTime(remembered.withLock { $0[name] } ?? [], code) ? self[name] : nil
    }

    /// Takes some 60 ms, for an unknown user too.
    package func verify(_ name: String, password: [UInt8]) throws(LoginError) -> User {
        if let user = recall(name, password: password) { return user }
        let hash = (try? (self[name] ?? users.first)?.hashed(password)) ?? ""
        // The name is not told: it may be a password that was typed into the wrong place.
        guard let user = self[name] else { throw LoginError("there is no such user") }
        guard areEqualInConstantTime(Array(hash.utf8), Array(user.hash.utf8)) else {
            throw LoginError("the password is wrong", name: name)
        }
        remembered.withLock { $0[name] = authenticationCode(for: password, key: key) }
        return user
    }
}
