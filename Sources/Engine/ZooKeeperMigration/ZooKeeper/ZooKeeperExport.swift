package import CoreTypes
package import DirectoryTools
internal import PosixIO
package import ReplicaDirectory
package import SystemPackage
internal import ZnodeTree
internal import ZooKeeperWire

/// Writes a snapshot for Apache ZooKeeper 3.4 and later, with the same znodes, ACLs, Stats and sessions.
package struct ZooKeeperExport {
    package struct Written: Sendable {
        package var path: FilePath
        package var znodeCount: UInt64
        package var byteCount: UInt64
        package var lastZxid: Zxid
        /// The number of TTL znodes, which ZooKeeper deletes at startup unless `extendedTypesEnabled` is set.
        package var expiringCount: UInt64 = 0
        /// The sessions whose clients can reconnect, because ZooKeeper derives the same password from the session ID.
        package var sessionCount: Int
    }

    private let tree: StoppedTree
    private let fileSystem = RealFileSystem()

    /// Includes the sessions whose clients cannot reconnect. ZooKeeper expires those, and so fires the watches on their
    /// ephemeral znodes.
    private let sessions: [Session]

    package init(_ tree: StoppedTree) {
        self.tree = tree
        sessions = tree.tree.openSessions
    }

    /// - Parameter target: ZooKeeper's `dataDir`, which must not contain data.
    package func run(into target: String, onZnode: (UInt64) -> Void) throws(EngineError) -> Written {
        let directory = FilePath(target).appending("version-2")
        let name = "snapshot." + String(tree.tree.lastZxid.rawValue, radix: 16)
        let (path, temporary) = (directory.appending(name), directory.appending("new." + name))
        let lists = try acls()
        do {
            try fileSystem.createDirectories(directory)
            if let found = try fileSystem.list(directory).first(where: {
                $0.hasPrefix("snapshot.") || $0.hasPrefix("log.")
            }) {
                throw EngineError(
                    .directoryNotUsable, "\(directory) is not empty: it holds \(found); specify a new directory")
            }
            let output = try ZooKeeperOutput(temporary)
            let count = try write(to: output, lists, onZnode)
            try output.sync()
            try fileSystem.rename(temporary, to: path)
            try fileSystem.syncDirectory(directory)
            return Written(
                path: path, znodeCount: count.znodeCount, byteCount: output.byteCount,
                lastZxid: tree.tree.lastZxid, expiringCount: count.expiringCount,
                sessionCount: sessions.count { $0.password == SessionPassword(derivedFrom: $0.id) })
        } catch let error as EngineError {
            throw error
        } catch let error as FileError {
            throw EngineError(file: error, purpose: "the snapshot cannot be written")
        } catch {
            throw EngineError(.directoryNotUsable, "\(error)")
        }
    }

    private func write(
        to output: ZooKeeperOutput, _ lists: [[UInt8]: Int64], _ onZnode: (UInt64) -> Void
    ) throws -> (znodeCount: UInt64, expiringCount: UInt64) {
        output.bytes.append(juteVectorCount: sessions.count)
        for session in sessions {
            output.bytes.append(bigEndian: session.id.wireValue)
            output.bytes.append(bigEndian: Int32(clamping: session.timeoutMilliseconds))
        }
        output.bytes.append(juteVectorCount: lists.count)
        for (list, id) in lists.sorted(by: { $0.value < $1.value }) {
            output.bytes.append(bigEndian: id)
            unsafe output.bytes.append(list.span.bytes)
        }
        var (count, expiringCount) = (0 as UInt64, 0 as UInt64)
        var walk = try ZnodeWalk(tree, from: [UInt8(ascii: "/")])
        while let place = try walk.next() {
            if place.node.owner.isTTL { expiringCount += 1 }
            let list = try ACL(tree.acl(of: place.path)).stored
            var data = try tree.contents(of: place.path).data
            // Export `/zookeeper/config` with empty data, because it lists the Aviary servers, which are not members of
            // the ZooKeeper ensemble.
            if data != nil, place.path.elementsEqual("/zookeeper/config".utf8) { data = [] }
            write(place, data, acl: lists[list] ?? -1, to: output)
            count += 1
            onZnode(count)
            try output.writeIfLarge()
        }
        output.bytes.append(juteString: "/")
        try output.seal()
        return (count, expiringCount)
    }

    private func write(_ place: ZnodeWalk.Place, _ data: [UInt8]?, acl: Int64, to output: ZooKeeperOutput) {
        let (bytes, node) = (output.bytes, place.node)
        bytes.append(juteBytes: place.path.count == 1 ? [] : place.path)
        bytes.append(juteBytes: data)
        bytes.append(bigEndian: acl)
        bytes.append(bigEndian: node.czxid.rawValue)
        bytes.append(bigEndian: node.mzxid.rawValue)
        bytes.append(bigEndian: node.ctime.rawValue)
        bytes.append(bigEndian: node.mtime.rawValue)
        bytes.append(bigEndian: node.version)
        bytes.append(bigEndian: node.createCount)
        bytes.append(bigEndian: node.aversion)
        bytes.append(bigEndian: node.owner.rawValue)
        bytes.append(bigEndian: node.pzxid.rawValue)
    }

    /// Returns the distinct ACLs, each with a unique ID.
    private func acls() throws(EngineError) -> [[UInt8]: Int64] {
        var lists: [[UInt8]: Int64] = [:]
        var walk = try ZnodeWalk(tree, from: [UInt8(ascii: "/")])
        while let place = try walk.next() {
            let list = ACL(try tree.acl(of: place.path)).stored
            if !list.isEmpty, lists[list] == nil { lists[list] = Int64(lists.count + 1) }
        }
        return lists
    }
}
