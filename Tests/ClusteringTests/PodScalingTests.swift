import Clustering
import ReplicaEngine
import Testing

struct PodScalingTests {
    /// One letter per server: voter, observer, learner, departing or guest. A capital means that it is up to date.
    private func view(_ letters: String, own: Int = 1, isStored: Bool = true, isSettled: Bool = true) -> PodScaling {
        let roles: [String: ServerState.Role] = ["v": .voter, "o": .observer, "l": .learner, "d": .leaving]
        let servers = zip(1..., letters).map {
            PodScaling.Server(id: $0, role: roles[$1.lowercased()] ?? .guest, isCurrent: $1.isUppercase)
        }
        return PodScaling(servers, own: own, hasStoredList: isStored, isSettled: isSettled)
    }

    @Test(
        "takes one safe step towards the number of replicas",
        arguments: [
            ("VVV", 3, ""), ("VVV", 0, ""), ("VVVG", 5, "observer [4, 5]"), ("VVVOo", 5, ""),
            ("VVVOO", 5, "promote [4, 5]"),
            ("VVVvv", 3, "remove [4, 5]"), ("VVvVV", 3, ""), ("VVLVV", 3, ""), ("VVVDD", 3, ""),
            ("VDD", 3, "observer [2, 3]"),
            ("Voooo", 3, "remove [4, 5]"),
        ])
    func steps(servers: String, replicas: Int, expected: String) {
        #expect(view(servers).step(replicas: replicas).map { "\($0.action) \($0.ids)" } ?? "" == expected)
    }

    @Test("stores the leader's list first")
    func firstStep() throws {
        let step = try #require(view("VVV", own: 2, isStored: false).step(replicas: 1))
        #expect(step.action == .participant && step.ids == [2])
    }

    @Test("a pod waits for its removal or for a permission, where waiting can help")
    func stopping() {
        #expect(view("VVV", own: 3).stopCondition(replicas: 0) == .nothing)
        #expect(view("VVV", own: 3).stopCondition(replicas: 1) == .removal)
        #expect(view("VVV").stopCondition(replicas: nil) == .permission)
        #expect(view("VVL").stopCondition(replicas: 3) == .permission)
        #expect(view("VVO", own: 2).stopCondition(replicas: 3) == .nothing)
        #expect(view("VV", own: 2).stopCondition(replicas: nil) == .permission)
        #expect(view("V").stopCondition(replicas: nil) == .nothing)
        #expect(view("VG").hasRemoved(2) && !view("VD").hasRemoved(2) && !view("V", isSettled: false).hasRemoved(2))
    }
}
