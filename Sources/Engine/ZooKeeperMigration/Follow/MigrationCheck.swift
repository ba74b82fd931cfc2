internal import CoreTypes
package import DirectoryTools
package import ReplicaDirectory
internal import ZnodeTree
internal import ZooKeeperWire

/// Finds the imported znodes that would behave differently on Aviary than on ZooKeeper.
package struct MigrationCheck {
    private let frameByteCountMax: Int
    private let hasSASL: Bool

    private static let kindCountMax = 32

    /// - Parameter frameByteCountMax: `jute.maxbuffer`.
    package init(frameByteCountMax: Int, hasSASL: Bool) {
        (self.frameByteCountMax, self.hasSASL) = (frameByteCountMax, hasSASL)
    }

    /// Returns one line for each kind of problem, with a count and examples.
    package func problems(in tree: StoppedTree, isCancelled: () -> Bool = { false }) throws(EngineError) -> [String] {
        var found: [String: (count: Int, examples: [String])] = [:]
        var walk = try ZnodeWalk(tree, from: .rootPath)
        let open = ACL.worldAnyoneAll.entries
        while let place = try walk.next() {
            if isCancelled() { throw EngineError(.stopped, "the check gave way to another request; run it again") }
            let acl = try tree.acl(of: place.path)
            for text in problems(of: place, tree) + (acl == open ? [] : problems(of: acl)) {
                let kind = found[text] == nil && found.count >= Self.kindCountMax ? "further problems" : text
                var entry = found[kind] ?? (0, [])
                entry.count += 1
                if entry.count <= 3 { entry.examples.append(place.path.pathText) }
                found[kind] = entry
            }
        }
        var lines = found.sorted { $0.key < $1.key }.map { kind, entry in
            "\(entry.count) znodes, such as \(entry.examples.joined(separator: ", ")): \(kind)"
        }
        if tree.tree.sessionCount >= Limits.sessionCountMax {
            lines.append(
                "\(tree.tree.sessionCount) sessions: no new one opens until fewer than \(Limits.sessionCountMax) remain"
            )
        }
        return lines
    }

    private func problems(of place: ZnodeWalk.Place, _ tree: StoppedTree) -> [String] {
        var found: [String] = []
        if place.path.pathError != nil {
            found.append(
                "the path exceeds \(Limits.pathByteCountMax) bytes or \(Limits.pathDepthMax) levels, which prevents "
                    + "the cutover; delete the znode")
        }
        // The size of a `setData` request.
        let byteCount = place.path.count + Int(place.node.dataByteCount) + 20
        if byteCount > Limits.frameByteCountCeiling {
            found.append("the data exceeds the largest possible request of 64 MiB; split the znode")
        } else if byteCount > frameByteCountMax {
            found.append("the data exceeds jute.maxbuffer, so it cannot be written again; raise that setting")
        }
        if place.node.owner.isEphemeral, tree.tree.session(place.node.owner.session)?.isPlaceholder == true {
            found.append("the ephemeral znode has outlived its session, and is deleted at the cutover")
        }
        return found
    }

    private func problems(of acl: [ACLEntry]) -> [String] {
        var found: Set<String> = []
        if acl.count > Limits.aclEntryCountMax {
            found.insert(
                "the ACL has more than \(Limits.aclEntryCountMax) entries, so it cannot be set again; shorten it")
        }
        for entry in acl {
            if !ZnodeTree.accepts(entry) || entry.lacksDigest {
                found.insert(
                    "an ACL entry with the scheme \"\(entry.scheme.pathText)\" matches no client; replace it with a "
                        + "valid world, digest, ip, sasl or x509 entry")
            } else if !hasSASL, entry.scheme.elementsEqual("sasl".utf8) {
                found.insert(
                    "the ACL has a sasl entry, but SASL is not configured; set java.security.auth.login.config")
            }
        }
        return Array(found)
    }
}
