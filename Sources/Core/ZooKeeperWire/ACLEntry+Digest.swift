extension ACLEntry {
    /// Whether a `digest` entry has a password or a mask where the hash belongs. Servers accept it, but it matches no client.
    package var lacksDigest: Bool {
        let count = id.reversed().prefix { $0 != UInt8(ascii: ":") }.count
        // The shortest hash has 24 characters of Base64.
        return scheme.elementsEqual("digest".utf8) && (count < 24 || count % 4 != 0)
    }
}
