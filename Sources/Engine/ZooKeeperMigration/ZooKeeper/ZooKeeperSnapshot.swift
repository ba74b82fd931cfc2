internal import CoreTypes
internal import ReplicaDirectory
internal import SystemPackage
internal import ZnodeTree
internal import ZooKeeperWire

/// A snapshot file of ZooKeeper 3.4 to 3.9. It is fuzzy: it may or may not include writes made while it was taken. The
/// transaction log repeats those writes.
struct ZooKeeperSnapshot {
    /// A znode as the snapshot stores it.
    struct Node {
        /// The path, which is "/" for the root.
        var path: [UInt8]
        var data: [UInt8]?
        /// The encoded ACL, which is empty for the open ACL. Nil if the snapshot lacks the ACL, because it was added
        /// while the snapshot was being written.
        var acl: [UInt8]?
        var stat: ImportedStat
    }

    /// The tree's digest and the zxid that it belongs to.
    struct Digest: Equatable {
        var zxid: Zxid
        var value: UInt64
    }

    static let magic: Int32 = 0x5A4B_534E
    static let version: Int32 = 2

    let path: FilePath

    /// - Parameters:
    ///   - onSession: called first, with the ID and timeout of each session.
    ///   - onNode: called with each znode, parents before children.
    /// - Returns: the digest, if the file has one of a known version.
    /// - Throws: an error if the file is corrupt. The checksum is verified last, so the caller must then discard
    ///   everything that it has received.
    func read(
        onSession: (SessionID, UInt32) throws(EngineError) -> Void, onNode: (Node) throws(EngineError) -> Void
    ) throws(EngineError) -> Digest? {
        let stream = try ZooKeeperStream(path)
        var checksum = Adler32()
        let progress = WorkProgress.bytes("reading \(path.lastComponent?.string ?? "")", of: stream.remainingByteCount)
        try stream.observe { bytes in
            checksum.add(bytes)
            _ = progress(bytes.count)
        }
        guard try stream.int32() == Self.magic, try stream.int32() == Self.version else {
            throw stream.damaged("not a ZooKeeper snapshot")
        }
        _ = try stream.int64()
        try Self.readContents(stream, onSession: onSession, onNode: onNode)
        try stream.observe(nil)
        guard try stream.int64() == Int64(checksum.value), try stream.field() == .rootPath else {
            throw stream.damaged("the checksum does not match")
        }
        return try digest(stream)
    }

    /// Reads the part between the header and the checksum, which is what a leader sends.
    static func readContents(
        _ stream: ZooKeeperStream, onSession: (SessionID, UInt32) throws(EngineError) -> Void,
        onNode: (Node) throws(EngineError) -> Void
    ) throws(EngineError) {
        for _ in 0..<(try count(stream)) {
            let id = SessionID(wireValue: try stream.int64())
            try onSession(id, UInt32(clamping: try stream.int32()))
        }
        let acls = try readACLs(stream)
        while true {
            guard let path = try stream.field() else { throw stream.damaged("a znode without a path") }
            if path == .rootPath { break }
            let data = try stream.field()
            let list = try stream.int64()
            let acl = list == -1 ? [] : acls[list]
            let stat = try Self.stat(stream)
            try onNode(
                Node(path: path.isEmpty ? [UInt8(ascii: "/")] : path, data: data, acl: acl, stat: stat))
        }
    }

    private static func count(_ stream: ZooKeeperStream) throws(EngineError) -> Int32 {
        let count = try stream.int32()
        guard count >= 0 else { throw stream.damaged("invalid count \(count)") }
        return count
    }

    private static func readACLs(_ stream: ZooKeeperStream) throws(EngineError) -> [Int64: [UInt8]] {
        var lists: [Int64: [UInt8]] = [:]
        for _ in 0..<(try count(stream)) {
            let id = try stream.int64()
            var entries: [ACLEntry] = []
            for _ in 0..<max(try stream.int32(), 0) {
                let permissions = Permissions(rawValue: try stream.int32())
                let (scheme, identity) = (try stream.field() ?? [], try stream.field() ?? [])
                entries.append(ACLEntry(permissions: permissions, scheme: scheme, id: identity))
            }
            lists[id] = ACL(entries).stored
        }
        return lists
    }

    private static func stat(_ stream: ZooKeeperStream) throws(EngineError) -> ImportedStat {
        let (czxid, mzxid) = (try stream.int64(), try stream.int64())
        let (ctime, mtime) = (try stream.int64(), try stream.int64())
        let (version, createCount, aversion) = (try stream.int32(), try stream.int32(), try stream.int32())
        let (owner, pzxid) = (try stream.int64(), try stream.int64())
        return ImportedStat(
            czxid: Zxid(rawValue: UInt64(bitPattern: czxid)), mzxid: Zxid(rawValue: UInt64(bitPattern: mzxid)),
            pzxid: Zxid(rawValue: UInt64(bitPattern: pzxid)), ctime: WallClockTime(rawValue: ctime),
            mtime: WallClockTime(rawValue: mtime), version: version, createCount: createCount, aversion: aversion,
            owner: ZnodeOwner(rawValue: UInt64(bitPattern: owner)))
    }

    /// Reads the digest, which is present since ZooKeeper 3.6.
    private func digest(_ stream: ZooKeeperStream) throws(EngineError) -> Digest? {
        if stream.remainingByteCount == 0 { return nil }
        let zxid = Zxid(rawValue: UInt64(bitPattern: try stream.int64()))
        guard try stream.int32() == ZooKeeperDigest.version else { return nil }
        return Digest(zxid: zxid, value: UInt64(bitPattern: try stream.int64()))
    }
}

extension ACL {
    /// The form in which a znode stores the ACL. The open ACL is stored as no bytes.
    var stored: [UInt8] {
        if entries.isEmpty || entries == ACL.worldAnyoneAll.entries { return [] }
        let bytes = ByteBuilder()
        encode(into: bytes)
        return [UInt8](copying: bytes.bytes)
    }
}
