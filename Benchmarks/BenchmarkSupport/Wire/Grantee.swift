/// The identity in the one entry of a created znode's ACL.
struct Grantee {
    let scheme: String
    let id: String

    static let anyone = Grantee(scheme: "world", id: "anyone")
    /// The logins of the creating session.
    static let creator = Grantee(scheme: "auth", id: "")
    /// No password has this digest.
    static let nobody = Grantee(scheme: "digest", id: "nobody:none")
}
