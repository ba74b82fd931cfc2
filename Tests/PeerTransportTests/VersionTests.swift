import CoreTypes
import ReplicaEngine
import Testing

@testable import PeerTransport

@Suite("Version negotiation")
struct VersionTests {
    private func outcome(of greeting: [UInt8], own: PeerVersions) -> Greeting.Reading {
        Greeting.read(greeting.span.bytes, own: own)
    }

    @Test("release 0.6 connects in both directions")
    func previousRelease() {
        let previous = PeerVersions(frames: 1...2, messages: 2...6, commands: 6)
        for (dialling, accepting) in [(previous, PeerVersions.own(commands: 7)), (.own(commands: 7), previous)] {
            var dialler = Handshake(dialling: number(1), terms(2, versions: dialling))
            var acceptor = Handshake(accepting: terms(1, versions: accepting))
            _ = acceptor.take(all: dialler.takeOutput())
            _ = dialler.take(all: acceptor.takeOutput())
            #expect(acceptor.take(all: dialler.takeOutput()).outcome == .proved(facts(2, versions: dialling)))
        }
    }

    @Test("an older peer is refused with the way through 0.6", arguments: 2...5 as ClosedRange<UInt16>)
    func olderRelease(messages: UInt16) {
        let older = PeerVersions(frames: 1...2, messages: 2...messages, commands: 6)
        var dialler = Handshake(dialling: number(1), terms(2, versions: older))
        var acceptor = Handshake(accepting: terms(1))
        guard case .refused(let refusal) = acceptor.take(all: dialler.takeOutput()).outcome else {
            Issue.record("the peer is not refused")
            return
        }
        #expect("\(refusal)".contains("upgrade all servers to 0.6 first"))
    }

    @Test("peers with a common version connect, and a refusal lists the versions of both")
    func ranges() {
        let next = PeerVersions(frames: 2...4, messages: 6...7, commands: 2)
        let later = PeerVersions(frames: 4...5, messages: 7...9, commands: 3)
        for (dialling, accepting, isRefused) in [
            (PeerVersions.own(commands: 1), next, false), (next, .own(commands: 1), false), (next, later, false),
            (later, next, false), (later, .own(commands: 1), true), (.own(commands: 1), later, true),
        ] {
            var dialler = Handshake(dialling: number(1), terms(2, secret: nil, versions: dialling))
            var acceptor = Handshake(accepting: terms(1, secret: nil, versions: accepting))
            let answer = acceptor.take(all: dialler.takeOutput()).outcome
            if isRefused {
                guard case .refused(let refusal) = answer else {
                    Issue.record("\(dialling) talks to \(accepting)")
                    continue
                }
                #expect(
                    "\(refusal)".contains("\(accepting)") && "\(refusal)".contains("\(dialling.frames.lowerBound)."))
                continue
            }
            _ = dialler.take(all: acceptor.takeOutput())
            let proved = acceptor.take(all: dialler.takeOutput()).outcome
            #expect(proved == .proved(facts(2, versions: dialling)))
            let back = dialler.take(all: acceptor.takeOutput()).outcome
            #expect(back == .proved(facts(1, versions: accepting)))
        }
    }

    @Test("fields that a later version appends to the offer are ignored")
    func longerOffer() {
        var bytes = greeting(2, to: 1)
        bytes += [1, 2, 3]
        bytes[14] += 3
        bytes[bytes.count - 11] += 3
        guard case .whole(let read, let byteCount) = outcome(of: bytes, own: .own(commands: 1)) else {
            Issue.record("a longer offer is not understood")
            return
        }
        #expect(read.facts == facts(2) && byteCount == bytes.count)
    }

    @Test("the address hashes and the hints follow the server ID in the offer")
    func addresses() {
        let golden: [UInt8] = [2, 0, 0, 0, 0, 0, 0, 0, 1, 7, 1, 0, 0, 0, 0, 0, 0, 1, 3, 3, 58, 58, 49]
        var bytes = greeting(2, to: 1)
        bytes[14] += UInt8(golden.count)
        bytes[bytes.count - 8] += UInt8(golden.count)
        bytes += golden
        guard case .whole(let read, _) = outcome(of: bytes, own: .own(commands: 1)) else {
            Issue.record("the addresses are not understood")
            return
        }
        #expect(read.facts.addressHashes == [0x107] && read.facts.hints == [ReplicaID(rawValue: 3): "::1"])
        let builder = ByteBuilder()
        read.append(to: builder)
        #expect([UInt8](copying: builder.bytes) == bytes)
    }

    @Test("a rank other than the first follows the hints")
    func rank() {
        var moving = facts(2)
        moving.cluster = Identifier128(high: 1, low: 2)
        let original = moving
        moving.announcedRank = AddressRank(generation: 3, isMoving: true)
        let builder = ByteBuilder()
        moving.append(to: builder)
        #expect([UInt8](copying: builder.bytes).suffix(15) == [2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2, 3, 0, 0, 0])
        #expect(PeerInfo(builder.bytes, lowest: moving.versions)?.rank == moving.rank)
        #expect(moving.mayBeOfOtherCopy(than: original))
        #expect(!original.mayBeOfOtherCopy(than: moving), "release 0.6 would refuse the other direction")
    }

    @Test("server lists without a common address belong to two copies, even in one generation")
    func disjointLists() {
        var original = facts(1)
        var clone = facts(2)
        original.addressHashes = [1, 2]
        clone.addressHashes = [3, 4]
        #expect(clone.mayBeOfOtherCopy(than: original))
        clone.addressHashes = [2, 3]
        #expect(!clone.mayBeOfOtherCopy(than: original))
    }

    @Test("the run ID follows the rank")
    func runID() {
        var running = facts(2)
        running.runID = 0x0102
        let builder = ByteBuilder()
        running.append(to: builder)
        #expect([UInt8](copying: builder.bytes).suffix(15) == [0, 0, 1, 0, 0, 0, 0, 2, 1, 0, 0, 0, 0, 0, 0])
        #expect(PeerInfo(builder.bytes, lowest: running.versions) == running)
    }

    @Test("an extended server ID follows the versions in the offer, and must fit the replica number")
    func extendedServerID() {
        func extended(_ replica: UInt8) -> [UInt8] {
            var bytes = greeting(replica, to: 1)
            bytes[14] += 8
            bytes[bytes.count - 8] += 8
            return bytes + [0xE9, 3, 0, 0, 0, 0, 0, 0]
        }
        #expect(outcome(of: extended(241), own: .own(commands: 1)) == .refused(.malformed))
        guard case .whole(let read, _) = outcome(of: extended(240), own: .own(commands: 1)) else {
            Issue.record("the greeting is refused")
            return
        }
        let builder = ByteBuilder()
        read.append(to: builder)
        #expect("\(read.facts.serverID)" == "1001" && array(builder.bytes) == extended(240))
    }
}
