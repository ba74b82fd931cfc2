/// Service discovery: each client registers an ephemeral znode, and watches 20 others and a shared configuration. A tenth
/// of the clients also watch the list of members.
struct Registry {
    let configuration: String
    private let crowd: Crowd
    private let parent: String
    private let paths: [String]
    private let value = LoadPlan.value(byteCount: 100)
    /// Encoded in advance, so that the measurement excludes it.
    private let gets: [Request]

    var listerCount: Int { max(1, paths.count / 10) }

    init(_ crowd: Crowd, root: String = "") throws {
        configuration = root + SizedZnodes.path("config", size: 0)
        let parent = root + SizedZnodes.path("members", size: crowd.members.count + 1)
        (self.crowd, self.parent) = (crowd, parent)
        paths = crowd.members.map { "\(parent)/\(Request.name($0.number))" }
        gets = paths.map { [value] in Request(.get, $0, watches: true, first: value.count) }
        try crowd.perform(
            [parent, configuration].flatMap { [Request(.delete, $0, error: nil), Request(.create, $0)] })
        try crowd.each { member in
            member.watchLists = Request.watchLists(
                data: peers(of: member).map { paths[$0] } + [configuration],
                children: member.number < listerCount ? [parent] : [])
        }
    }

    private func peers(of member: CrowdMember) -> [Int] {
        (1...20).map { (member.number + $0 * max(1, paths.count / 21)) % paths.count }
    }

    /// Returns when every server has all registrations.
    func register() throws {
        try crowd.each { $0.send(Request(.create, paths[$0.number], value: value, mode: .ephemeral)) }
        try crowd.each { if $0.number < crowd.addresses.count { $0.send(Request(frame: SessionFrames.sync)) } }
    }

    func watchPeers() throws {
        let shared = Request(.exists, configuration, watches: true)
        try crowd.each { member in
            for peer in peers(of: member) { member.send(gets[peer]) }
            member.send(shared)
        }
    }

    func watchList() throws {
        let list = Request.list(parent, watches: true)
        try crowd.each { if $0.number < listerCount { $0.send(list) } }
    }

    /// Registers one more member. Each watcher of the list lists again as soon as it is notified.
    func join() throws {
        let list = Request.list(parent, watches: true, first: paths.count + 1)
        let event = WatchEvent.childrenChanged.body(parent)
        for member in crowd.members.prefix(listerCount) { member.expect(event) { member.send(list) } }
        try crowd.perform([Request(.create, "\(parent)/\(Request.name(paths.count))", value: value, mode: .ephemeral)])
    }

    /// Returns the number of registrations that a server no longer has.
    func missingCount(at address: ServerAddress) throws -> Int {
        let client = try SimpleClient(address)
        try client.sync()
        let count = try client.call(Request.list(parent).frame)
        try client.close()
        return paths.count - count
    }
}
