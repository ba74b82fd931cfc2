internal import Login
internal import TLS

/// What the users file or the JAAS file said when a connection authenticated. The password is no part of it, so that changing one
/// ends no session.
enum Account: Equatable {
    case user(String, isSuper: Bool)
    /// A name that was removed from the users file, and so gave a `digest` identity.
    case formerUser(String)
    case sasl(String)

    var name: String {
        switch self {
        case .user(let name, _), .formerUser(let name), .sasl(let name): name
        }
    }
}

/// The contents of both files at one time.
struct Accounts: Equatable {
    let users: [String: UserFile.User]
    /// Nil if the file lacks its section. No client could authenticate again then, so that removes nobody.
    private let passwords: [String: String]?

    init(_ protection: Protection) {
        users = protection.users?.value.usersByName ?? [:]
        passwords = (protection.jaas?.value).flatMap { $0.exists ? $0.passwords : nil }
    }

    func contains(_ account: Account) -> Bool {
        switch account {
        case .user(let name, let isSuper): users[name]?.isSuper == isSuper
        case .formerUser(let name): users[name] == nil
        case .sasl(let name): passwords.map { $0[name] != nil } ?? true
        }
    }
}
