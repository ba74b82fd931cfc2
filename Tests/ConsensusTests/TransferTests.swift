import Consensus
import CoreTypes
import Testing

/// A slow transfer must not be mistaken for silence, or be sent twice.
@Suite struct TransferTests {
    private static let leader = Ballot.of(3, 2)

    /// A follower of replica 2, at tick 1.
    private func makeFollower() -> SingleReplica {
        var replica = SingleReplica()
        replica.receive(heartbeat(chosenThrough: .none), from: 2)
        return replica
    }

    private func heartbeat(chosenThrough: Slot) -> Message {
        .heartbeat(
            Heartbeat(ballot: Self.leader, round: 1, chosenThrough: chosenThrough, confirmedTick: Tick(rawValue: 0)))
    }

    private func asksForElection(_ effects: Effects) -> Bool {
        effects.messages.contains { if case .preVote = $0 { true } else { false } }
    }

    @Test(
        "bytes from the leader, and only those, keep a follower from requesting or granting a pre-vote"
    )
    func signOfLife() {
        for (replica, direction, isAlive) in [
            (2, .incoming, true), (3, .incoming, false), (2, .outgoing, false),
        ] as [(UInt8, TransferDirection, Bool)] {
            var follower = makeFollower()
            var hasAsked = false
            for time in stride(from: 100, through: 3_000, by: 100) as StrideThrough<UInt64> {
                hasAsked = hasAsked || asksForElection(follower.step(.tick(Tick(rawValue: time))))
                follower.step(.transferProgressed(direction, with: ReplicaID(rawValue: replica)))
            }
            #expect(hasAsked != isAlive)
            guard isAlive else { continue }
            let answer = follower.receive(.preVote(ballot: .of(9, 3), chosenThrough: .none), from: 3)
            #expect(answer.messages == [.preVoteReply(ballot: .of(9, 3), isGranted: false, promised: Self.leader)])
            // Once the bytes stop, the follower times out as usual.
            let later = follower.step(.tick(Tick(rawValue: 3_700)))
            #expect(asksForElection(later))
        }
    }

    @Test("a new leader fetches from a replica that has promised, without waiting for the former leader's response")
    func fetchAfterElection() {
        var replica = makeFollower()
        let fetch = Message.fetch(first: 1, last: 5)
        #expect(replica.receive(heartbeat(chosenThrough: 5), from: 2).messages.contains(fetch))
        replica.step(.campaign)
        replica.persistAll()
        let promise = Promise(ballot: replica.core.promised, chosenThrough: 5, entries: [], unknown: [])
        #expect(replica.receive(.promise(promise), from: 3).send.contains(Envelope(to: ReplicaID(rawValue: 3), fetch)))
    }

    @Test("a follower starts an election after its leader disconnects, even if more bytes arrive")
    func brokenConnection() {
        var follower = makeFollower()
        follower.step(.peerDisconnected(ReplicaID(rawValue: 2)))
        follower.step(.tick(Tick(rawValue: 30)))
        var hasAsked = false
        for time in 31...60 as ClosedRange<UInt64> {
            follower.step(.transferProgressed(.incoming, with: ReplicaID(rawValue: 2)))
            hasAsked = hasAsked || asksForElection(follower.step(.tick(Tick(rawValue: time))))
        }
        #expect(hasAsked)
    }

    @Test("a leader counts bytes from a follower as contact, if the follower has replied in this ballot")
    func quorum() {
        for hasAnswered in [true, false] {
            var leader = SingleReplica()
            let ballot = leader.lead()
            if hasAnswered {
                leader.receive(.heartbeatReply(ballot: ballot, round: 0, tick: Tick(rawValue: 1)), from: 2)
            }
            for time in stride(from: 100, through: 3_000, by: 100) as StrideThrough<UInt64> {
                leader.step(.tick(Tick(rawValue: time)))
                leader.step(.transferProgressed(.incoming, with: ReplicaID(rawValue: 2)))
            }
            #expect(leader.core.isLeader == hasAnswered && leader.core.promised == ballot)
        }
    }

    @Test(
        "a lost value is resent when a later one is acknowledged, however busy the connection is",
        arguments: ["ab", "abc"])
    func lostBeforeOthers(names: String) {
        var leader = SingleReplica()
        let ballot = leader.lead()
        for peer in [2, 3] as [UInt8] {
            leader.receive(.heartbeatReply(ballot: ballot, round: 0, tick: Tick(rawValue: 1)), from: peer)
        }
        for name in names { leader.step(.propose(.named(name))) }
        for peer in [2, 3] as [UInt8] {
            leader.receive(.accepted(ballot: ballot, first: 2, last: 2), from: peer)
        }
        var slots: [UInt64] = []
        for time in stride(from: 40, through: 2_000, by: 40) as StrideThrough<UInt64> {
            for case .accept(let accept) in leader.step(.tick(Tick(rawValue: time))).messages {
                slots.append(accept.slot.rawValue)
            }
            for peer in [2, 3] as [UInt8] {
                leader.step(.transferProgressed(.outgoing, with: ReplicaID(rawValue: peer)))
                leader.receive(.heartbeatReply(ballot: ballot, round: 1, tick: Tick(rawValue: time)), from: peer)
            }
        }
        // Each peer gets one copy. A second one follows the timeout only if no later slot shows that the link is in use.
        #expect(slots.count { $0 == 1 } == (names == "ab" ? 4 : 2))
    }

    @Test("on a busy link, a skipped value is resent at the next tick", arguments: ["ab", "abc"])
    func skipped(names: String) {
        var leader = SingleReplica()
        let ballot = leader.lead()
        for name in names { leader.step(.propose(.named(name))) }
        leader.step(.transferProgressed(.outgoing, with: ReplicaID(rawValue: 2)))
        leader.receive(.accepted(ballot: ballot, first: 2, last: 2), from: 2)
        let resent = leader.step(.tick(Tick(rawValue: 10))).messages.filter(\.isAccept)
        #expect(resent == [SingleReplica.accept(1, ballot, "a", chosenThrough: .none)])
    }

    @Test("the pipeline stops growing only while every quorum needs a saturated link", arguments: [0, 1, 2], [3, 20])
    func backlog(busyCount: Int, inFlightCount: Int) {
        var leader = SingleReplica()
        let ballot = leader.lead()
        func propose(_ count: Int) -> Int {
            (0..<count).count { _ in leader.step(.propose(.named("a"))).messages.contains { $0.isAccept } }
        }
        for peer in [2, 3] as [UInt8] {
            leader.receive(.heartbeatReply(ballot: ballot, round: 0, tick: Tick(rawValue: 1)), from: peer)
        }
        #expect(propose(inFlightCount) == inFlightCount)
        leader.step(.tick(Tick(rawValue: 10)))
        for peer in ([2, 3] as [UInt8]).prefix(busyCount) {
            leader.step(.transferProgressed(.outgoing, with: ReplicaID(rawValue: peer)))
        }
        leader.step(.tick(Tick(rawValue: 20)))
        #expect(propose(10) == (busyCount < 2 ? 10 : max(8 - inFlightCount, 0)))
        for peer in [2, 3] as [UInt8] { leader.receive(.accepted(ballot: ballot, first: 1, last: 2), from: peer) }
        #expect(propose(10) == (busyCount < 2 ? 10 : 2))
        // The links are idle now, and the limit rises by a quarter.
        leader.step(.tick(Tick(rawValue: 200)))
        #expect(propose(10) == (busyCount < 2 ? 10 : max(inFlightCount, 8) / 4))
    }

    @Test("the idle link to a failed voter does not lift the limit on the pipeline")
    func backlogWithFailedVoter() {
        var leader = SingleReplica()
        let ballot = leader.lead()
        leader.receive(.heartbeatReply(ballot: ballot, round: 0, tick: Tick(rawValue: 1)), from: 3)
        for time in stride(from: 40, through: 2_000, by: 40) as StrideThrough<UInt64> {
            leader.receive(.heartbeatReply(ballot: ballot, round: 0, tick: Tick(rawValue: time)), from: 2)
            leader.step(.transferProgressed(.outgoing, with: ReplicaID(rawValue: 2)))
            leader.step(.tick(Tick(rawValue: time)))
        }
        #expect((0..<20).count { _ in leader.step(.propose(.named("a"))).messages.contains { $0.isAccept } } == 8)
    }

    @Test("a value in transit to a follower that answers heartbeats is not resent")
    func noRepetition() {
        for isOnItsWay in [true, false] {
            var leader = SingleReplica()
            let ballot = leader.lead()
            var sent = leader.step(.propose(.named("a"))).messages.count { $0.isAccept }
            #expect(sent == 2)
            for time in stride(from: 40, through: 2_000, by: 40) as StrideThrough<UInt64> {
                leader.step(.tick(Tick(rawValue: time)))
                for peer in [2, 3] as [UInt8] {
                    if isOnItsWay { leader.step(.transferProgressed(.outgoing, with: ReplicaID(rawValue: peer))) }
                    leader.receive(
                        .heartbeatReply(ballot: ballot, round: 1, tick: Tick(rawValue: time)), from: peer)
                }
                sent += leader.step(.tick(Tick(rawValue: time + 1))).messages.count { $0.isAccept }
            }
            #expect(isOnItsWay ? sent == 2 : sent > 2, "\(sent)")
        }
    }

    @Test("an announcement that overtakes a value triggers no fetch until that value has arrived")
    func noQuestion() {
        var follower = makeFollower()
        follower.step(.transferProgressed(.incoming, with: ReplicaID(rawValue: 2)))
        let early = follower.receive(heartbeat(chosenThrough: 2), from: 2)
        #expect(!early.messages.contains { $0.isFetch })
        // Slot 2 arrives, but slot 1 is still missing.
        let late = follower.receive(SingleReplica.accept(2, Self.leader, "b", chosenThrough: 2), from: 2)
        #expect(late.messages.contains(.fetch(first: 1, last: 1)))
    }

    @Test("arriving bytes postpone the retry of a fetch, up to a limit")
    func patience() {
        var follower = makeFollower()
        let asked = follower.receive(heartbeat(chosenThrough: 1), from: 2)
        #expect(asked.messages.contains(.fetch(first: 1, last: 1)))
        var repetitions: [UInt64] = []
        for time in stride(from: 50, through: 60_000, by: 50) as StrideThrough<UInt64> {
            if follower.step(.tick(Tick(rawValue: time))).messages.contains(where: { $0.isFetch }) {
                repetitions.append(time)
            }
            follower.step(.transferProgressed(.incoming, with: ReplicaID(rawValue: 2)))
        }
        #expect((repetitions.first ?? 0) > 10_000)
    }
}

extension Message {
    fileprivate var isAccept: Bool { if case .accept = self { true } else { false } }
    fileprivate var isFetch: Bool { if case .fetch = self { true } else { false } }
}
