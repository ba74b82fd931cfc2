// Fuzzes the decoders of client requests, configuration files and JSON records, and checks that no input crashes the process, hangs
// it or leaks memory. Usage: decoder-inputs COUNT [SEED]

import AviaryCommon
import ConfigurationParser
import CoreTypes
import Glibc
import ZooKeeperServer
import ZooKeeperWire

/// Generates nearly valid input: valid pieces that are corrupted, duplicated or truncated.
struct Inputs {
    var random: SplitMix64
    /// Valid request bodies, which `frame` concatenates.
    private static let requests: [[UInt8]] = {
        let requests: [(ByteBuilder) -> Void] = [
            { $0.append(createRequest: "/a/b", data: [1, 2, 3]) },
            { $0.append(createRequest: "/a", data: nil, mode: .persistentWithTTL, ttlMilliseconds: 9) },
            { $0.append(setDataRequest: "/a", data: [1], version: -1) },
            { $0.append(deleteRequest: "/a", version: 3) },
            { $0.append(pathRequest: "/a/\u{FFFD}", watch: true) },
            { $0.append(setACLRequest: "/", acl: .worldAnyoneAll, version: 0) },
            { $0.append(authPacket: "digest", credentials: "a:b") },
            { bytes in
                MultiHeader(operation: .create, error: .ok).encode(into: bytes)
                bytes.append(createRequest: "/m", data: [])
                MultiHeader.end.encode(into: bytes)
            },
            { bytes in
                for number in [0, 1, 2, -1, 0] { bytes.append(bigEndian: Int32(number)) }
                for _ in 0..<3 { bytes.append(juteString: "/watched") }
            },
        ]
        return requests.map { fill in
            let bytes = ByteBuilder()
            fill(bytes)
            return [UInt8](copying: bytes.bytes)
        }
    }()

    private static let lines = [
        "dataDir=/var/lib/aviary", "clientPort=2181", "server.1=a:1:2;3",
        "server.2=[::1]:2888:3888:observer;0.0.0.0:2181",
        "tickTime = 2000", "# comment", "4lw.commands.whitelist=*", "key\\", " \\u0041=\\n", "maxClientCnxns:60", "!",
        "aviary.storeGigabytes=9999999999999999999999", "metricsProvider.httpPort=0x10", "quorum.auth=", "=",
        "jute.maxbuffer 9",
    ]

    mutating func frame(into bytes: inout [UInt8]) {
        bytes.removeAll(keepingCapacity: true)
        for _ in 0...random.next() % 3 { bytes += Self.requests[Int(random.next() % UInt64(Self.requests.count))] }
        damage(&bytes)
    }

    mutating func file(into bytes: inout [UInt8]) {
        bytes.removeAll(keepingCapacity: true)
        for _ in 0...random.next() % 4 {
            bytes += Self.lines[Int(random.next() % UInt64(Self.lines.count))].utf8
            bytes.append(random.next() % 8 == 0 ? 13 : 10)
        }
        damage(&bytes)
    }

    mutating func record(into bytes: inout [UInt8]) {
        bytes = Array(#"{"id":-12,"real":1.5e3,"tags":["a\n","é\u00e9",null],"nested":[{"id":0,"tags":[]}]}"#.utf8)
        damage(&bytes)
    }

    private mutating func damage(_ bytes: inout [UInt8]) {
        for _ in 0..<random.next() % 4 where !bytes.isEmpty {
            let choice = random.next()
            let place = Int(choice >> 8 % UInt64(bytes.count))
            switch choice % 6 {
            case 0: bytes[place % bytes.count] = UInt8(truncatingIfNeeded: choice >> 40)
            case 1: bytes[place % bytes.count] ^= 1 << UInt8(choice >> 40 & 7)
            case 2: bytes[place % bytes.count] = 0xFF
            case 3: bytes[place % bytes.count] = 0x7F
            case 4: bytes.removeLast(place % bytes.count)
            default: bytes.append(contentsOf: bytes[(place % bytes.count)...])
            }
        }
    }
}

struct Record: Decodable {
    var id: Int16
    var real: Double?
    var tags: [String?]
    var nested: [Record]?
}

/// Decodes a frame as every request type, and returns the number of successful decodings.
func decodeFrame(_ bytes: RawSpan) -> Int {
    func isWhole(_ decode: (inout JuteReader) throws(JuteError) -> Void) -> Int {
        var reader = JuteReader(bytes)
        return (try? decode(&reader)) == nil ? 0 : 1
    }
    var count = isWhole { (r) throws(JuteError) in _ = try ConnectRequest(from: &r) }
    count += isWhole { (r) throws(JuteError) in _ = try RequestHeader(from: &r) }
    count += isWhole { (r) throws(JuteError) in _ = try CreateRequest(from: &r, hasTTL: false).flags }
    count += isWhole { (r) throws(JuteError) in _ = try CreateRequest(from: &r, hasTTL: true).flags }
    count += isWhole { (r) throws(JuteError) in _ = try SetDataRequest(from: &r).version }
    count += isWhole { (r) throws(JuteError) in _ = try DeleteRequest(from: &r).version }
    count += isWhole { (r) throws(JuteError) in _ = try PathNumberRequest(from: &r).number }
    count += isWhole { (r) throws(JuteError) in _ = try AuthPacket(from: &r).type }
    count += isWhole { (r) throws(JuteError) in _ = try ListRequest(from: &r, hasData: true).filter }
    count += isWhole { (r) throws(JuteError) in _ = try CheckStatRequest(from: &r).version }
    count += isWhole { (r) throws(JuteError) in
        let path = try PathRequest(from: &r, hasWatch: true).path
        _ = try? PathRules.validate(path)
    }
    count += isWhole { (r) throws(JuteError) in
        var list = try ACLReader(try SetACLRequest(from: &r).acl)
        while try list.next() != nil {}
    }
    count += isWhole { (r) throws(JuteError) in
        while true { if try MultiHeader(from: &r).isDone { return } }
    }
    count += isWhole { (r) throws(JuteError) in _ = try ChildSelection(from: &r) }
    for hasPersistent in [false, true] {
        guard var watches = try? SetWatchesRequest(bytes, hasPersistent: hasPersistent) else { continue }
        while let element = try? watches.next() { count += element.path.byteCount > 0 ? 1 : 0 }
    }
    return count
}

/// Kilobytes of memory in use.
func residentKilobytes() -> Int {
    guard let file = fopen("/proc/self/statm", "r") else { return 0 }
    defer { fclose(file) }
    var (total, resident) = (0, 0)
    withUnsafeMutablePointer(to: &total) { total in
        withUnsafeMutablePointer(to: &resident) { resident in
            _ = withVaList([total, resident]) { vfscanf(file, "%ld %ld", $0) }
        }
    }
    return resident * 4
}

let arguments = CommandLine.arguments
guard let inputCount = arguments.dropFirst().first.flatMap({ Int($0) }), inputCount > 0 else {
    fatalError("decoder-inputs COUNT [SEED]")
}
var system = SystemRandomNumberGenerator()
let seed = arguments.count > 2 ? UInt64(arguments[2]) ?? 0 : system.next() >> 32
print("\(inputCount) inputs, seed \(seed)")
var inputs = Inputs(random: SplitMix64(seed: seed))
var bytes: [UInt8] = []
var (goodFrames, goodFiles, usualKilobytes) = (0, 0, 0)
var goodRecords = 0
for number in 0..<inputCount {
    // A file takes a hundred times as long as a frame.
    if number % 20 == 0 {
        inputs.file(into: &bytes)
        goodFiles += (try? ConfigurationFile(parsing: bytes, file: "zoo.cfg")) == nil ? 0 : 1
    } else if number % 20 == 1 {
        inputs.record(into: &bytes)
        goodRecords += (try? ZnodeValue(path: "/a", data: bytes).decoded(Record.self)) == nil ? 0 : 1
    } else {
        inputs.frame(into: &bytes)
        goodFrames += decodeFrame(bytes.span.bytes) > 0 ? 1 : 0
    }
    if number == inputCount / 10 { usualKilobytes = residentKilobytes() }
}
let growth = residentKilobytes() - usualKilobytes
print("\(goodFrames) frames, \(goodRecords) records and \(goodFiles) files made sense; memory grew by \(growth) KB")
guard goodFrames > 0, goodRecords > 0, goodFiles > 0, growth < 4_096 else { exit(1) }
