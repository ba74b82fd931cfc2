/// One entry of a znode's ACL, which grants permissions to an identity. Children do not inherit ACLs.
public struct AccessRule: Hashable, Sendable {
    /// The operations that an ACL entry allows.
    public struct Permissions: OptionSet, Hashable, Sendable {
        /// The permission bits, as in ZooKeeper.
        public var rawValue: Int32

        /// Creates permissions from ZooKeeper's bits.
        public init(rawValue: Int32) { self.rawValue = rawValue }

        /// Permission to read the znode's data and list its children.
        public static let read = Permissions(rawValue: 1)
        /// Permission to set the znode's data.
        public static let write = Permissions(rawValue: 2)
        /// Permission to create children.
        public static let create = Permissions(rawValue: 4)
        /// Permission to delete children.
        public static let delete = Permissions(rawValue: 8)
        /// Permission to set the znode's ACL.
        public static let admin = Permissions(rawValue: 16)
        /// All permissions.
        public static let all: Permissions = [.read, .write, .create, .delete, .admin]
    }

    /// The permissions that the entry grants.
    public var permissions: Permissions
    /// The authentication scheme, such as `world`, `digest` or `ip`.
    public var scheme: String
    /// The ID in the scheme's format, such as `anyone`, `user:base64(sha1(user:password))` or an address with a prefix
    /// length.
    public var identity: String

    /// Creates an ACL entry for one identity.
    public init(_ permissions: Permissions, scheme: String, identity: String) {
        self.permissions = permissions
        self.scheme = scheme
        self.identity = identity
    }

    /// Grants all permissions to anyone. This is the default ACL of a new znode.
    public static let open = AccessRule(.all, scheme: "world", identity: "anyone")
    /// Grants read permission to anyone.
    public static let readable = AccessRule(.read, scheme: "world", identity: "anyone")
}
