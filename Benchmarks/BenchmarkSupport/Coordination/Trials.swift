/// The rows of the tables `lists` and `operations`.
enum Trials {
    static func lists(childCount: Int, queueLength: Int) -> [Trial] {
        let counts = [10, 100, 1000].filter { $0 < childCount } + [childCount]
        let unchanged = counts.map { count in
            Trial("list \(count)", size: count) {
                (Request.multis(.create, count, in: $0), Trial.always(Request.list($0, first: count)))
            }
        }
        let changing = counts.map { count in
            Trial("change and list \(count)") { path in
                let list = Request.list(path, first: count)
                return (
                    Request.multis(.create, count, in: path),
                    { [Request(.create, child(path, $0 + count)), Request(.delete, child(path, $0)), list] }
                )
            }
        }
        let drained = Trial("list the last 10 of \(queueLength)") {
            let setup = Request.multis(.create, queueLength, in: $0) + Request.multis(.delete, queueLength - 10, in: $0)
            return (setup, Trial.always(Request.list($0, first: 10)))
        }
        return unchanged + [get(100_000)] + changing + [drained]
    }

    static func operations(childCount: Int) -> [Trial] {
        let batchCount = min(1000, childCount)
        let groups: [[Trial]] = [
            [get(100), get(1_000_000)], writes(100), writes(100_000), creates, simple, acls(1), acls(100),
            scans(10), scans(childCount), batches(2), batches(batchCount), watches, sessions(batchCount),
        ]
        return groups.flatMap { $0 }
    }

    private static func child(_ path: String, _ number: Int) -> String { "\(path)/\(Request.name(number))" }

    private static func get(_ size: Int) -> Trial {
        Trial("get \(size) bytes", size: size) {
            ([Request(.set, $0, value: LoadPlan.value(byteCount: size))], Trial.always(Request(.get, $0, first: size)))
        }
    }

    /// Repeats one request on a znode with `count` children.
    private static func repeating(
        _ name: String, children count: Int = 0, mode: CreateMode = .persistent,
        _ request: @escaping (String) -> Request
    ) -> Trial {
        Trial(name) { (Request.multis(.create, count, in: $0, mode: mode), Trial.always(request($0))) }
    }

    private static func creating(_ name: String, _ create: @escaping (String) -> Request) -> Trial {
        Trial("\(name) and delete") { path in ([], { [create(child(path, $0)), Request(.delete, child(path, $0))] }) }
    }

    private static func writes(_ size: Int) -> [Trial] {
        let value = LoadPlan.value(byteCount: size)
        return [
            repeating("set \(size) bytes") { Request(.set, $0, value: value) },
            creating("create \(size) bytes") { Request(.create, $0, value: value) },
        ]
    }

    private static var creates: [Trial] {
        let kinds: [(String, Request.Code, CreateMode)] = [
            ("create2 ephemeral", .create2, .ephemeral), ("createContainer", .createContainer, .container),
            ("createTTL", .createTTL, .persistentWithTTL),
        ]
        return kinds.map { name, code, mode in
            var trial = creating(name) { path in
                Request(code, first: path.utf8.count) {
                    $0.appendBody(.create, path: ArraySlice(path.utf8), value: [], mode: mode)
                    if code == .createTTL { $0.append(3_600_000 as Int64) }
                }
            }
            trial.needsSetting = code == .createTTL
            return trial
        }
    }

    private static var simple: [Trial] {
        [
            repeating("create sequential") { Request(.create, "\($0)/n", mode: .sequential) },
            repeating("create existing") { Request(.create, $0, error: ErrorNumber.nodeExists) },
            repeating("exists") { Request(.exists, $0) },
            repeating("exists missing") { Request(.exists, "\($0)/n", error: ErrorNumber.noNode) },
            repeating("sync") { _ in Request(frame: SessionFrames.sync) },
            repeating("whoAmI") { _ in Request(.whoAmI) },
        ]
    }

    private static func acls(_ count: Int) -> [Trial] {
        func set(_ path: String) -> Request {
            Request(.setACL, path) { frame in
                frame.append(Int32(count))
                // Only the last entry admits the client.
                for host in (1...count).reversed() {
                    frame.append(31 as Int32)
                    let identity = host == 1 ? ["world", "anyone"] : ["ip", "127.0.0.\(host)"]
                    for text in identity { frame.append(buffer: Array(text.utf8)) }
                }
                frame.append(-1 as Int32)
            }
        }
        return [
            repeating("setACL of \(count)", set),
            Trial("getACL of \(count)") { ([set($0)], Trial.always(Request(.getACL, $0, first: count))) },
        ]
    }

    private static func scans(_ count: Int) -> [Trial] {
        [
            repeating("getChildren of \(count)", children: count) { Request(.list, $0, first: count) },
            repeating("getAllChildrenNumber of \(count)", children: count) {
                Request(.getAllChildrenNumber, $0, first: count)
            },
            repeating("getEphemerals of \(count)", children: count, mode: .ephemeral) {
                Request(.getEphemerals, $0, first: count)
            },
        ]
    }

    private static func batches(_ count: Int) -> [Trial] {
        /// The parts have the opcode `part`, and the fields of `layout`.
        func batch(_ code: Int32, of part: Int32, like layout: Operation, in path: String) -> Request {
            var frame = FrameBuilder(operation: code)
            for number in 0..<count {
                frame.appendMultiHeader(code: part)
                frame.appendBody(layout, path: ArraySlice(child(path, number).utf8), value: nil)
            }
            frame.appendMultiHeader(nil)
            return Request(frame: frame.finished(), first: Int(part))
        }
        return [
            repeating("multi of \(count) sets", children: count) { .multi(.set, 0..<count, in: $0) },
            repeating("multi of \(count) checks", children: count) {
                batch(Operation.multi.rawValue, of: Request.Code.check.rawValue, like: .delete, in: $0)
            },
            Trial("multis of \(count) creates and deletes") {
                ([], Trial.always(.multi(.create, 0..<count, in: $0), .multi(.delete, 0..<count, in: $0)))
            },
            repeating("multiRead of \(count) gets", children: count) {
                batch(Request.Code.multiRead.rawValue, of: Operation.get.rawValue, like: .get, in: $0)
            },
            repeating("setWatches of \(count)", children: count) { path in
                .setWatches(Request.watchLists(data: (0..<count).map { child(path, $0) }), after: .max)
            },
        ]
    }

    private static var watches: [Trial] {
        let (recursive, anyType): (Int32, Int32) = (1, 3)
        func request(_ code: Request.Code, _ path: String) -> Request {
            Request(code, path) { $0.append(code == .addWatch ? recursive : anyType) }
        }
        return [
            Trial("watch and set") { ([], Trial.always(Request(.get, $0, watches: true), Request(.set, $0))) },
            Trial("set with a recursive watch") { ([request(.addWatch, $0)], Trial.always(Request(.set, $0))) },
            Trial("addWatch and checkWatches and removeWatches") {
                ([], Trial.always(request(.addWatch, $0), request(.checkWatches, $0), request(.removeWatches, $0)))
            },
        ]
    }

    private static func sessions(_ count: Int) -> [Trial] {
        // A running server would refuse this password for the name of a real user.
        let auth = Request.login("aviary-bench-trial:password")
        let large = Trial("session with \(count) ephemerals") { path in
            let creates = (0..<16).map { (slot: Int) in
                Request.multi(.create, slot * count..<(slot + 1) * count, in: path, mode: .ephemeral)
            }
            return ([], { [creates[$0 % creates.count]] })
        }
        var trials = [repeating("session with addAuth") { _ in auth }, large]
        for index in trials.indices { trials[index].opensSessions = true }
        return trials
    }
}
