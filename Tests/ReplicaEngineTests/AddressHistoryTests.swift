import CoreTypes
import Testing

@testable import ReplicaEngine

/// The hosts of servers 1, 2 and so on. A dash omits a server.
private func list(_ hosts: String) throws -> ServerList {
    let lines = zip(1..., hosts.split(separator: " ")).filter { $1 != "-" }.map { "\($0)=\($1):2888" }
    return try ServerList([]).parsing(ServerChange(joining: lines))
}

struct AddressHistoryTests {
    /// Server 1 after its start.
    private func start(_ configured: String, record: AddressRecord?, stored: String?) throws -> AddressHistory {
        var history = AddressHistory(
            record: record, configured: try list(configured), own: ReplicaID(rawValue: 1), hadData: true)
        history.adopt(try stored.map(list), voters: try list("a b c").voters)
        return history
    }

    private func start(_ configured: String, after recorded: String?, stored: String?) throws -> AddressHistory {
        try start(configured, record: recorded.map { AddressRecord(lines: try list($0)) }, stored: stored)
    }

    @Test("unchanged lines are never suspect, however they are spelled", arguments: [nil, "a b c", "a - - d e"])
    func unchanged(stored: String?) throws {
        let spellings = ["a", "x", "0.0.0.0", "-"]
        for own in spellings.dropLast() {
            for lines in spellings.flatMap({ second in spellings.map { "\(own) \(second) \($0)" } }) {
                #expect(try start(lines, after: lines, stored: stored).rank == AddressRank(), "\(lines)")
            }
        }
    }

    @Test(
        "a server has moved if it could form a quorum with others that have new addresses",
        arguments: [
            ("A y z", false), ("x b c", false), ("0.0.0.0 b c", false), ("a", false), ("x y c", true), ("x y z", true),
            ("0.0.0.0 y c", true), ("x y", true), ("x", true),
        ], [nil, "a b c"])
    func edits(edit: (lines: String, hasMoved: Bool), stored: String?) throws {
        #expect(try start(edit.lines, after: "a b c", stored: stored).hasMoved == edit.hasMoved)
    }

    @Test("lines that follow the stored list are no move, and a directory without a record is compared with that list")
    func storedList() throws {
        #expect(try start("x y z", after: "a b c", stored: "x y z").hasMoved == false)
        #expect(try start("x y z", after: nil, stored: "a b c").hasMoved)
        #expect(try start("x y z", after: nil, stored: nil).hasMoved == false)
        // A replacement was started with its own spelling and the lines of servers that have left since.
        #expect(try start("x b c", after: nil, stored: "a - - d e").hasMoved == false)
    }

    @Test("a server that was only respelled returns to the generation of its peers", arguments: [nil, "a b c"])
    func respelled(stored: String?) throws {
        var history = try start("x y z", after: "a b c", stored: stored)
        #expect(history.rank?.isMoving == true && history.rank?.generation != 0 && history.moveID != 0)
        history.serve(with: [AddressRank()])
        #expect(history.rank == AddressRank() && history.moveID == 0)
        #expect(try start("x y z", record: history.record, stored: stored).rank == AddressRank())
    }

    @Test(
        "a clone keeps its higher generation, also if it crashes before it has recorded that", arguments: [false, true])
    func clone(crashes: Bool) throws {
        var history = try start("x y z", after: "a b c", stored: "a b c")
        let moving = try #require(history.rank)
        history.serve(with: [moving])
        #expect(history.hasMoved)
        history.adopt(try list("x y z"), voters: [])
        if crashes { history = try start("x y z", record: history.record, stored: "x y z") }
        #expect(!history.hasMoved && history.rank == moving)
        history.serve(with: [moving])
        let restarted = try start("x y z", record: history.record, stored: "x y z")
        #expect(restarted.rank == AddressRank(generation: moving.generation) && restarted.moveID != 0)
    }

    @Test("two moves from one state end in different generations, and neither in that of a move under release 0.6")
    func siblings() throws {
        let generations = try ["x y z", "u v c"].map { lines in
            var history = try start(lines, after: "a b c", stored: nil)
            history.serve(with: [])
            return history.rank?.generation
        }
        #expect(Set(generations + [0, 1]).count == 4)
    }

    @Test("a member with a new address of its own is of another generation until it has served, and a guest of none")
    func readdressed() throws {
        var history = try start("x b c", after: "a b c", stored: nil)
        #expect(history.rank?.generation != 0)
        #expect(try start("x b c", record: history.record, stored: nil).rank == history.rank)
        #expect(try start("x b c", after: "a b c", stored: "x b c").rank == AddressRank())
        var guest = history
        guest.adopt(nil, voters: [], isMember: false)
        #expect(guest.rank == nil)
        history.serve(with: [AddressRank()])
        #expect(history.rank == AddressRank())
    }

    @Test("a server with a new address leaves the archive alone until it has served, and no two moves share one")
    func archive() throws {
        var history = try start("x b c", after: "a b c", stored: nil)
        let ids = try ["x y z", "u v w"].map { try start($0, after: "a b c", stored: nil).moveID }
        #expect(Set(ids + [history.moveID, 0]).count == 4)
        history.serve(with: [AddressRank()])
        #expect(history.moveID == 0)
    }

    @Test("putting the former lines back undoes a move that has not served")
    func undone() throws {
        let moved = try start("x y z", after: "a b c", stored: nil)
        let history = try start("a b c", record: moved.record, stored: nil)
        #expect(history.rank == AddressRank() && history.moveID == 0)
    }

    @Test("an empty directory has no rank, and takes the generation of its peers without a move")
    func empty() throws {
        var history = AddressHistory(
            record: nil, configured: try list("x y z"), own: ReplicaID(rawValue: 1), hadData: false)
        history.adopt(nil, voters: [])
        history.adopt(try list("a b c"), voters: [])
        #expect(history.rank == nil)
        history.serve(with: [AddressRank(generation: 2)])
        #expect(history.rank == AddressRank(generation: 2) && history.moveID == 0 && !history.hasMoved)
    }

    @Test("the record has the golden text, and a changed one is ignored")
    func golden() throws {
        let record = AddressRecord(generation: 2, moveID: 1, isMoving: true, lines: try list("a 0.0.0.0"))
        let text = """
            aviary-addresses 1
            generation 2
            move 1
            moving 1
            server.1=a:2888:2888:participant
            server.2=0.0.0.0:2888:2888:participant
            crc32c b1a81a57

            """
        #expect(record.text == text && AddressRecord(parsing: text) == record)
        #expect(AddressRecord(parsing: text.replacing("move 1", with: "move 2")) == nil)
    }
}
