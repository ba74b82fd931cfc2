extension Permissions {
    private static let letters: [(letter: Character, permission: Permissions)] = [
        ("c", .create), ("d", .delete), ("r", .read), ("w", .write), ("a", .admin),
    ]

    /// The permissions in zkCli's format, such as "cdrwa".
    package var letters: String {
        String(Self.letters.filter { rawValue & $0.permission.rawValue != 0 }.map(\.letter))
    }

    package init(letters: String) {
        self.init(rawValue: Self.letters.reduce(0) { letters.contains($1.letter) ? $0 | $1.permission.rawValue : $0 })
    }
}
