import AviaryClient
import CoreTypes
import DirectoryTools
import PosixIO
import ReplicaEngine
import SystemPackage
import ZnodeTree
import ZooKeeperWire

/// A znode to be restored, in the terms of the client protocol.
struct SavedZnode: Sendable {
    /// The path at which it is restored.
    let path: String
    let data: [UInt8]?
    let acl: [AccessRule]
    let mode: NodeMode
    private let hasTTL: Bool
    /// The suffix of its next sequential child; nil if the source does not give it.
    let counter: Int32?

    init(_ path: String, _ data: [UInt8]?, _ acl: [ACLEntry], _ owner: ZnodeOwner, counter: Int32?) {
        self.path = path
        self.data = data
        self.acl = acl.map { entry in
            AccessRule(
                .init(rawValue: Int32(entry.permissions.rawValue)),
                scheme: String(decoding: entry.scheme, as: UTF8.self),
                identity: String(decoding: entry.id, as: UTF8.self))
        }
        mode =
            owner.isContainer ? .container : owner.ttlMilliseconds.map { .ttl(milliseconds: $0) } ?? .persistent
        (self.counter, hasTTL) = (counter, owner.isTTL)
    }

    /// The size of a `multi` request that only sets its data.
    var setByteCount: Int { path.utf8.count + (data?.count ?? 0) + 38 }

    /// The size of a `multi` request that only creates it.
    var byteCount: Int {
        let aclByteCount = acl.reduce(0) { $0 + $1.scheme.utf8.count + $1.identity.utf8.count + 12 }
        return setByteCount + 4 + aclByteCount + (hasTTL ? 8 : 0)
    }
}

/// The znodes of a subtree in a `ZnodeSource` or a JSON dump, parents first. Ephemerals and `/zookeeper` are left out.
struct SavedSubtree {
    private let file: String
    /// Nil for a JSON dump.
    private let tree: StoppedTree?
    private let root: String
    private let target: String

    /// The limits of a page, which becomes one transaction. A larger znode has a page of its own.
    private static let pageCountMax = 500
    static let pageByteCountMax = 131_072

    init(_ source: ZnodeSource, at root: String, into target: String) throws(EngineError) {
        (file, self.root, self.target) = (source.path, root, target)
        let path = FilePath(file).followingLink()
        let start = path.isStream ? nil : try? RealFileSystem().readStream(path, byteCountMax: 4_096)
        // Skip white space and the byte order mark of any encoding.
        let isDump = start?.first { (0x21..<0x7F).contains($0) } == UInt8(ascii: "{")
        if isDump { try source.requireNoHistory() }
        tree = isDump ? nil : try source.open()
    }

    func forEachPage(_ body: ([SavedZnode]) async throws -> Void) async throws {
        let next = try tree.map(reader) ?? dumpReader()
        var (page, byteCount): ([SavedZnode], Int) = ([], 0)
        while let znode = try next() {
            if !page.isEmpty, page.count == Self.pageCountMax || byteCount + znode.byteCount > Self.pageByteCountMax {
                try await body(page)
                (page, byteCount) = ([], 0)
            }
            page.append(znode)
            byteCount += znode.byteCount
        }
        if !page.isEmpty { try await body(page) }
    }

    private func reader(of tree: StoppedTree) throws -> () throws -> SavedZnode? {
        guard try tree.znode(at: Array(root.utf8)) != nil else { return { nil } }
        var walk = try ZnodeWalk(tree, from: Array(root.utf8))
        return {
            while let place = try walk.next() {
                guard !place.node.owner.isEphemeral, let path = moved(String(decoding: place.path, as: UTF8.self))
                else { continue }
                return SavedZnode(
                    path, try tree.contents(of: place.path).data, try tree.acl(of: place.path), place.node.owner,
                    counter: place.node.createCount)
            }
            return nil
        }
    }

    private func dumpReader() throws -> () throws -> SavedZnode? {
        var lines = try LineReader(file)
        // The hash of each line, by the hash of its path.
        var seen: [Int: Int] = [:]
        return {
            while let line = try ZnodeLine.next(in: &lines) {
                let place = lines.place
                guard line.session == nil, let path = moved(line.path) else { continue }
                if let earlier = seen.updateValue(line.hashValue, forKey: Array(path.utf8).hashValue) {
                    if earlier == line.hashValue { continue }
                    throw EngineError(.damaged, "\(place): two different lines have this path; remove one of them")
                }
                return SavedZnode(
                    path, try line.bytes(at: place), try line.validACL(at: place), line.owner,
                    counter: line.counter)
            }
            return nil
        }
    }

    /// The path at which a znode is restored; nil if it is left out.
    private func moved(_ path: String) -> String? {
        guard path.isInSubtree(root), !path.isInSubtree("/zookeeper") else { return nil }
        if path.utf8.count == root.utf8.count { return target }
        let rest = String(decoding: path.utf8.dropFirst(root == "/" ? 0 : root.utf8.count), as: UTF8.self)
        return target == "/" ? rest : target + rest
    }
}

extension String {
    /// Whether this path is `root` or one of its descendants. Compares bytes, as a server does.
    func isInSubtree(_ root: String) -> Bool {
        guard utf8.starts(with: root.utf8) else { return false }
        return root == "/" || utf8.dropFirst(root.utf8.count).first.map { $0 == UInt8(ascii: "/") } ?? true
    }
}
