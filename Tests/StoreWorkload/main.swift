// Writes checkpoints to the store in the directory given as the first argument, and merges them. A test records this process's
// system calls. Acknowledgements are printed line by line to standard output, so that they appear in the recording too.

import CoreTypes
import Glibc
import SystemPackage
import ZnodeStore
import ZnodeTree
import ZooKeeperWire

func say(_ text: String) {
    let line = text + "\n"
    line.withCString { _ = write(1, $0, strlen($0)) }
}

final class Workload {
    var tree: ZnodeTree
    let store: ZnodeStore
    private let output = ApplyOutput()
    private let session = SessionID(rawValue: 0x0100_0000_0000_0001)
    private let attachment = AttachmentID(rawValue: 4)
    private var sequence: UInt64 = 0
    private var time: Int64 = 1_700_000_000_000

    init(_ directory: FilePath) throws {
        var options = ZnodeStoreOptions()
        options.tuning.tableByteCountMin = 24_000
        options.tuning.combinedRunCount = 3
        store = try ZnodeStore.open(directory, options: options)
        tree = try ZnodeTree.open(store)
        let body = ByteBuilder()
        OpenSessionBody(
            replica: ReplicaID(rawValue: 1), timeoutMilliseconds: 10_000, password: SessionPassword(high: 1, low: 2),
            isHidden: false
        ).append(to: body)
        try apply(CommandHeader(.openSession, session: session, attachment: attachment), body)
    }

    func run(_ operation: OpCode, _ fill: (ByteBuilder) -> Void) throws {
        let body = ByteBuilder()
        fill(body)
        sequence += 1
        try apply(
            CommandHeader(kind: operation.rawValue, session: session, attachment: attachment, sequence: sequence), body)
    }

    func checkpoint() throws {
        let delta = tree.freeze()
        say("writing \(delta.meta.appliedSlot.rawValue)")
        try store.writeCheckpoint(delta)
        say("written \(delta.meta.appliedSlot.rawValue)")
        try tree.dropFrozen()
    }

    private func apply(_ header: CommandHeader, _ body: ByteBuilder) throws {
        let bytes = ByteBuilder()
        time += 1
        ProposalHeader(commandCount: 1, time: WallClockTime(rawValue: time)).append(to: bytes)
        CommandWriter.append(header, identities: RawSpan(), body: body.bytes, to: bytes)
        output.removeAll()
        try tree.apply(slot: tree.appliedSlot.next, proposal: bytes.bytes, into: output)
    }
}

let workload = try Workload(FilePath(CommandLine.arguments[1]))
try workload.run(.create) { $0.append(createRequest: "/d", data: [], mode: .persistent) }
for round in 0..<6 {
    for number in 0..<80 {
        let name = "/d/\(round)-\(100 + number)"
        let data = [UInt8](repeating: UInt8(number), count: number * 5)
        try workload.run(.create) { $0.append(createRequest: name, data: data, mode: .persistent) }
    }
    let large = [UInt8](repeating: UInt8(round), count: 3_000 + 1_500 * round)
    try workload.run(.create) { $0.append(createRequest: "/large\(round)", data: large, mode: .persistent) }
    if round > 0 {
        let changed = [UInt8](repeating: 0xEE, count: 777)
        try workload.run(.setData) { $0.append(setDataRequest: "/d/\(round - 1)-110", data: changed, version: -1) }
        try workload.run(.setData) { $0.append(setDataRequest: "/large\(round - 1)", data: changed, version: -1) }
        for number in 20..<60 {
            try workload.run(.delete) { $0.append(deleteRequest: "/d/\(round - 1)-\(100 + number)", version: -1) }
        }
    }
    try workload.checkpoint()
}
var combinedCount = 0
for round in 0..<3 {
    for name in (0..<6).map({ "/d/\($0)-\(170 + round)" }) {
        try workload.run(.setData) { $0.append(setDataRequest: name, data: [UInt8(round)], version: -1) }
    }
    try workload.run(.delete) { $0.append(deleteRequest: "/d/5-\(130 + round)", version: -1) }
    try workload.checkpoint()
    for _ in 0..<3 {
        let runCount = workload.store.status.runCount
        try workload.store.perform(.merge)
        if workload.store.status.runCount <= runCount - 2 { combinedCount += 1 }
    }
}
while try workload.store.perform(.compact).compaction == nil {}
exit(combinedCount > 0 && workload.store.status.runCount == 0 ? 0 : 1)
