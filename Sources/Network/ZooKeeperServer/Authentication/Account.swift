internal import Login
internal import TLS

/// An entry of the users file or the JAAS file, as it was when a connection authenticated with it.
enum Account: Equatable {
    case user(UserFile.User)
    case sasl(name: String, password: String?)

    var name: String {
        switch self {
        case .user(let user): user.name
        case .sasl(let name, _): name
        }
    }
}

/// The contents of both files at one time.
struct Accounts: Equatable {
    private let users: [String: UserFile.User]
    private let passwords: [String: String]

    init(_ protection: Protection) {
        users = protection.users?.value.usersByName ?? [:]
        passwords = protection.jaas?.value.passwords ?? [:]
    }

    func contains(_ account: Account) -> Bool {
        switch account {
        case .user(let user): users[user.name] == user
        case .sasl(let name, let password): passwords[name] == password
        }
    }
}
