/// Reports declarations in `Sources` whose names appear nowhere else in the repository's Swift code.
enum DeadRule {
    private static let declarations: Set<String> = [
        "func", "var", "let", "struct", "class", "enum", "protocol", "typealias",
    ]
    /// Protocol witnesses that only SwiftNIO calls.
    private static let witnesses: Set<String> = [
        "userInboundEventTriggered", "channelReadComplete", "OutboundIn", "_channelCore", "localAddress0",
        "remoteAddress0", "register0", "bind0", "connect0", "read0", "write0", "flush0", "close0",
        "triggerUserOutboundEvent0", "channelRead0", "errorCaught0",
    ]
    /// Files that list all of ZooKeeper's codes, whether used or not.
    private static let tables: Set<String> = ["Sources/Core/ZooKeeperWire/Codes.swift"]

    static func check(_ sources: [SwiftSource]) -> [Finding] {
        var counts: [String: Int] = [:]
        for source in sources {
            for token in source.tokens where token.kind == .word { counts[token.text, default: 0] += 1 }
        }
        return sources.filter { $0.zone?.isInside == true && !tables.contains($0.file.path) }.flatMap { source in
            source.tokens.indices.dropFirst().compactMap { index in
                let name = source.tokens[index]
                guard counts[name.text] == 1, name.kind == .word, declarations.contains(source.tokens[index - 1].text),
                    !witnesses.contains(name.text)
                else { return nil }
                return source.finding(name, "dead", "remove \(name.text): nothing uses it")
            }
        }
    }
}
