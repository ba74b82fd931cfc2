/// A deliberate violation of one rule of session expiry.
enum ExpiryFlaw: Int, CaseIterable {
    /// The host treats a contact or an extension as confirmed as soon as it has sent its report.
    case noConfirmation
    case confirmationWithoutQuorum
    case eventsNotHeld
    case decisionWithoutQuorum
    case renewalAfterLapse
    /// A leader confirms a contact of a session whose expiry it has decided.
    case confirmsDoomedSession
    case expiryIgnoresAttachment
    case handoverWithoutAttestation
    case attestationByOneVoter
    case handoverIgnoresAttachment
    /// The new leader adopts the idle time although it has received a later contact.
    case handoverOverridesContacts
    case noHandover
    case handoverOmitsDoomedSession
    /// A leader transfers leadership before it has received its predecessor's handover.
    case transferBeforeHandover
    /// The host counts an extension as a sign of life, and so extends the session again and again.
    case unboundedExtension
}

/// Bounds of an exploration of session expiry. Durations are in ticks.
struct ExpiryScope {
    /// The session timeout; a multiple of 3.
    var timeout: UInt8 = 3
    /// How much longer than a third of the timeout the host may send after a confirmed contact.
    var slack: UInt8 = 0
    /// How much longer than the timeout a leader waits.
    var grace: UInt8 = 0
    /// The number of ballots, at most 3. The first one has a leader from the start.
    var termCount: UInt8 = 2
    /// The number of times that the client may attach again, at most 6.
    var reattachmentCount: UInt8 = 0
    /// If false, a report arrives in the tick of its contact or never.
    var hasLateReports = true
    /// For how long a leader may base a decision on a quorum's confirmation of its leadership.
    var quorumLifetime: UInt8 = 0
    /// If set, the exploration checks liveness: the client is silent, leaders change only by transfer, and all
    /// messages together are delayed by at most this long.
    var totalDelay: UInt8?
    /// Whether the silent client has output pending, for which its host extends the session.
    var hasLateOutput = false
    var flaws: Set<ExpiryFlaw> = []
    /// The exploration stops after this many states.
    var stateCountMax = 2_000_000

    /// How long after the client's last message the host may place a contact.
    var extensionMax: UInt8 { hasLateOutput ? timeout / 3 * 2 : 0 }
}

/// Visits every state of a discrete-time model of one session, its host, three voters and their leaders.
///
/// - Safety: the session does not expire within two thirds of its timeout after the host has sent the client anything.
/// - Liveness: a silent client's session expires within the timeout, the extension, the grace and the delay of messages.
///
/// Every time is stored as an age, which stops growing once no rule depends on it. The state space is therefore finite
/// although runs are not. The model allows more than a cluster can do:
///
/// - No step has to happen, so any server can pause and any message can be lost.
/// - The network has no state. A leader can receive a report of any past tick, after any delay. The host can receive a
///   confirmation of any contact up to the latest one that a leader has confirmed. That includes every extension.
/// - The host sends whenever it may, and never closes the connection.
/// - A decided expiry can be committed at any later time, by any leader.
///
/// All clocks run at the same rate, and the host's output reaches the client at once. The difference between grace and
/// slack is the margin for both.
struct ExpiryExplorer {
    let scope: ExpiryScope
    private(set) var stateCount = 0
    private(set) var isComplete = false
    /// The broken promise, after the shortest sequence of steps that breaks it.
    private(set) var violation: String?
    /// The numbers of steps that expired the session, that committed a void expiry, and that lowered a deadline.
    private(set) var expiryCount = 0
    private(set) var voidExpiryCount = 0
    private(set) var handoverCount = 0
    /// The latest expiry of a silent client's session.
    private(set) var latestExpiry: UInt8 = 0

    private let rules: ExpiryRules

    init(_ scope: ExpiryScope) {
        self.scope = scope
        rules = ExpiryRules(scope)
    }

    /// Searches breadth first.
    mutating func run() {
        var states = [rules.initialState]
        var origins: [(parent: Int, step: ExpiryStep)] = [(0, .tick)]
        var visited = Set(states)
        while stateCount < min(states.count, scope.stateCountMax), violation == nil {
            let state = states[stateCount]
            rules.forEachSuccessor(of: state) { step, next in
                count(step, next)
                if violation == nil, let broken = rules.brokenPromise(in: next) {
                    var (lines, index) = ([broken, "\(step)"], stateCount)
                    while index > 0 {
                        lines.append("\(origins[index].step)")
                        index = origins[index].parent
                    }
                    violation = lines.reversed().joined(separator: "\n")
                }
                guard !next.isExpired, visited.insert(next).inserted else { return }
                states.append(next)
                origins.append((stateCount, step))
            }
            stateCount += 1
        }
        isComplete = violation == nil && stateCount == states.count
    }

    private mutating func count(_ step: ExpiryStep, _ next: ExpiryState) {
        switch step {
        case .commitExpiry where next.isExpired:
            expiryCount += 1
            latestExpiry = max(latestExpiry, next.idle)
        case .commitExpiry: voidExpiryCount += 1
        case .receiveHandover(let term, _) where next[term].heard > 0: handoverCount += 1
        default: break
        }
    }
}

private enum ExpiryStep {
    case tick
    case requestAttachment, commitAttachment
    case applyAttachment(term: UInt8)
    case receiveReport(term: UInt8, contactAge: UInt8, statedAge: UInt8)
    case confirmLeadership(term: UInt8)
    case receiveConfirmation(contactAge: UInt8)
    case decideExpiry(term: UInt8)
    case commitExpiry(attachment: UInt8)
    case promise(term: UInt8)
    case lead(term: UInt8, attachment: UInt8)
    case stepDown(term: UInt8)
    case receiveHandover(term: UInt8, from: UInt8)
}

/// What the leader of one ballot knows of the session.
private struct ExpiryLeader: Equatable {
    enum Role { case candidate, leading, steppedDown }

    var role = Role.candidate
    var attachment: UInt8 = 0
    /// The age from which the timeout counts. After the leader has stepped down, the idle time in its handover.
    var heard: UInt8 = 0
    /// The age of the latest contact that was reported to this leader, as the leader computes it.
    var reported = UInt8.max
    /// The true age of the latest reported contact that waits for a quorum.
    var unconfirmed = UInt8.max
    /// The age of the last confirmation of its leadership.
    var quorum = UInt8.max
    var hasDecided = false
    var awaitsHandover = false
}

/// Every field is one byte, so the state has no padding and is hashed as memory. `UInt8.max` is the age of "never".
private struct ExpiryState: Hashable {
    /// The time since the host last sent the client anything.
    var silence: UInt8 = 0
    /// The age of the latest contact that the host knows to be confirmed.
    var confirmed: UInt8 = 0
    /// The age of the latest contact that any leader has confirmed.
    var confirmable = UInt8.max
    var hostAttachment: UInt8 = 0
    var committedAttachment: UInt8 = 0
    /// A bit for each attachment whose expiry is decided and not yet committed.
    var expiries: UInt8 = 0
    var isExpired = false
    /// For each voter, a bit for each ballot that it has promised. Sorted, because the voters are interchangeable.
    var voterA: UInt8 = 1, voterB: UInt8 = 1, voterC: UInt8 = 1
    var first = ExpiryLeader(role: .leading), second = ExpiryLeader(), third = ExpiryLeader()
    /// Only for liveness: the time since the last contact, and how much of it messages have spent in transit.
    var idle: UInt8 = 0, delay: UInt8 = 0

    subscript(term: UInt8) -> ExpiryLeader {
        get { term == 0 ? first : term == 1 ? second : third }
        set { if term == 0 { first = newValue } else if term == 1 { second = newValue } else { third = newValue } }
    }

    func hash(into hasher: inout Hasher) { withUnsafeBytes(of: self) { hasher.combine(bytes: $0) } }

    func voterCount(where holds: (UInt8) -> Bool) -> Int {
        (holds(voterA) ? 1 : 0) + (holds(voterB) ? 1 : 0) + (holds(voterC) ? 1 : 0)
    }

    /// Whether a quorum has promised no higher ballot. A round that starts now can succeed only if so.
    func hasQuorum(_ term: UInt8) -> Bool { voterB < 2 &<< term }

    mutating func sortVoters() {
        if voterA > voterB { (voterA, voterB) = (voterB, voterA) }
        if voterB > voterC { (voterB, voterC) = (voterC, voterB) }
        if voterA > voterB { (voterA, voterB) = (voterB, voterA) }
    }
}

/// The steps of the model. Its loops use `while`, because ranges are slow in a debug build.
private struct ExpiryRules {
    typealias Emit = (ExpiryStep, ExpiryState) -> Void

    let scope: ExpiryScope
    let initialState = ExpiryState()
    private let flawBits: Int
    private let checksLiveness: Bool
    /// The host sends while its confirmed contact is younger than `window`, and gives up for good at `lapse`.
    private let window: UInt8, lapse: UInt8
    /// The silence after which the client reports a disconnection.
    private let patience: UInt8
    private let deadline: UInt8, ageMax: UInt8

    init(_ scope: ExpiryScope) {
        self.scope = scope
        flawBits = scope.flaws.reduce(0) { $0 | 1 << $1.rawValue }
        checksLiveness = scope.totalDelay != nil
        (window, lapse) = (scope.timeout / 3 + scope.slack, scope.timeout + scope.slack)
        patience = scope.timeout / 3 * 2
        deadline = scope.timeout + scope.grace
        ageMax = deadline + scope.quorumLifetime
    }

    private func has(_ flaw: ExpiryFlaw) -> Bool { flawBits & (1 &<< flaw.rawValue) != 0 }

    func brokenPromise(in state: ExpiryState) -> String? {
        if state.isExpired, state.silence < patience { return "safety: the session of a connected client expired" }
        if let delay = scope.totalDelay, state.idle > deadline + scope.extensionMax + delay {
            return "liveness: the session is overdue"
        }
        return nil
    }

    func forEachSuccessor(of state: ExpiryState, _ visit: Emit) {
        var isWorkPending = false
        func emit(_ step: ExpiryStep, _ changed: ExpiryState) {
            let next = settled(changed)
            guard next != state else { return }
            switch step {
            case .stepDown, .receiveReport: break
            // Only the leader that decided an expiry has to commit it.
            case .commitExpiry: isWorkPending = isWorkPending || isDecidedByLeader(state)
            default: isWorkPending = true
            }
            visit(step, next)
        }
        hostSteps(state, emit)
        commitSteps(state, emit)
        var term: UInt8 = 0
        while term < scope.termCount {
            electionSteps(state, term, emit)
            if state[term].role == .leading {
                reportSteps(state, term, emit)
                leaderSteps(state, term, emit)
                handoverSteps(state, term, emit)
            }
            term += 1
        }
        var next = aged(state)
        if let totalDelay = scope.totalDelay {
            next.idle += 1
            if isWorkPending { next.delay += 1 }
            if next.delay > totalDelay { return }
        }
        emit(.tick, next)
    }

    private func isDecidedByLeader(_ state: ExpiryState) -> Bool {
        [state.first, state.second, state.third].contains { $0.role == .leading && $0.hasDecided }
    }

    // MARK: Time

    private func aged(_ state: ExpiryState) -> ExpiryState {
        func older(_ age: UInt8, upTo limit: UInt8) -> UInt8 { age < limit ? age + 1 : limit }
        func older(_ age: UInt8, forgottenAt limit: UInt8) -> UInt8 { age < limit - 1 ? age + 1 : 255 }
        func older(_ leader: inout ExpiryLeader) {
            guard leader.role == .leading else { return }
            leader.heard = older(leader.heard, upTo: ageMax)
            leader.reported = older(leader.reported, forgottenAt: ageMax)
            leader.unconfirmed = older(leader.unconfirmed, forgottenAt: lapse)
            leader.quorum = older(leader.quorum, forgottenAt: scope.quorumLifetime + 1)
        }
        var next = state
        next.silence = older(state.silence, upTo: patience)
        next.confirmed = older(state.confirmed, upTo: lapse)
        next.confirmable = older(state.confirmable, forgottenAt: lapse)
        older(&next.first)
        older(&next.second)
        older(&next.third)
        return next
    }

    /// Lets the host send if it may, and erases what can no longer influence a step.
    private func settled(_ state: ExpiryState) -> ExpiryState {
        var next = state
        let maySend = state.confirmed < window || (has(.eventsNotHeld) && state.confirmed < lapse)
        if maySend, state.hostAttachment == state.committedAttachment { next.silence = 0 }
        if next.confirmable >= next.confirmed { next.confirmable = 255 }
        let newest = next.confirmable < next.confirmed ? next.confirmable : next.confirmed
        func settle(_ leader: inout ExpiryLeader, _ term: UInt8) {
            if leader.unconfirmed >= newest || !state.hasQuorum(term) { leader.unconfirmed = 255 }
            if term == 0 { leader.reported = 255 }
        }
        settle(&next.first, 0)
        settle(&next.second, 1)
        settle(&next.third, 2)
        return next
    }

    // MARK: The host and the log

    private func hostSteps(_ state: ExpiryState, _ emit: Emit) {
        if state.confirmed < lapse || has(.renewalAfterLapse) {
            var age = has(.noConfirmation) ? 0 : state.confirmable
            while age < state.confirmed {
                var next = state
                next.confirmed = age
                emit(.receiveConfirmation(contactAge: age), next)
                age += 1
            }
        }
        var next = state
        if state.hostAttachment != state.committedAttachment {
            next.committedAttachment = state.hostAttachment
            emit(.commitAttachment, next)
        } else if state.hostAttachment < scope.reattachmentCount {
            (next.hostAttachment, next.confirmed, next.silence) = (state.hostAttachment + 1, 0, patience)
            emit(.requestAttachment, next)
        }
    }

    private func commitSteps(_ state: ExpiryState, _ emit: Emit) {
        var attachment: UInt8 = 0
        while state.expiries &>> attachment != 0 {
            if state.expiries & (1 &<< attachment) != 0 {
                var next = state
                next.expiries ^= 1 &<< attachment
                next.isExpired = attachment == state.committedAttachment || has(.expiryIgnoresAttachment)
                emit(.commitExpiry(attachment: attachment), next)
            }
            attachment += 1
        }
    }

    // MARK: Leaders

    private func reportSteps(_ state: ExpiryState, _ term: UInt8, _ emit: Emit) {
        func receive(contactAge: UInt8, statedAge: UInt8, delay: UInt8) {
            var (next, leader) = (state, state[term])
            if statedAge < leader.heard { leader.heard = statedAge }
            if statedAge < leader.reported, statedAge < ageMax { leader.reported = statedAge }
            if has(.confirmationWithoutQuorum), contactAge < next.confirmable { next.confirmable = contactAge }
            if contactAge < leader.unconfirmed { leader.unconfirmed = contactAge }
            (next[term], next.delay) = (leader, delay)
            emit(.receiveReport(term: term, contactAge: contactAge, statedAge: statedAge), next)
        }
        guard !state[term].hasDecided || has(.confirmsDoomedSession) else { return }
        if let totalDelay = scope.totalDelay {
            for added in 0...min(has(.unboundedExtension) ? .max : scope.extensionMax, state.idle) {
                let age = state.idle - added
                for transit in 0...min(totalDelay - state.delay, age) {
                    receive(contactAge: age, statedAge: age - transit, delay: state.delay + transit)
                }
            }
            return
        }
        var contactAge: UInt8 = 0
        while contactAge <= (scope.hasLateReports ? lapse : 0) {
            var statedAge: UInt8 = 0
            while statedAge <= contactAge {
                receive(contactAge: contactAge, statedAge: statedAge, delay: 0)
                statedAge += 1
            }
            contactAge += 1
        }
    }

    private func leaderSteps(_ state: ExpiryState, _ term: UInt8, _ emit: Emit) {
        let leader = state[term]
        if state.hasQuorum(term) {
            var next = state
            next[term].quorum = 0
            if leader.unconfirmed < next.confirmable { next.confirmable = leader.unconfirmed }
            emit(.confirmLeadership(term: term), next)
        }
        let quorumAge = has(.decisionWithoutQuorum) ? 0 : leader.quorum
        if !leader.hasDecided, leader.heard >= deadline, leader.heard - deadline >= quorumAge {
            var next = state
            next[term].hasDecided = true
            next.expiries |= 1 &<< leader.attachment
            emit(.decideExpiry(term: term), next)
        }
        if leader.attachment < state.committedAttachment {
            var next = state
            (next[term].attachment, next[term].heard, next[term].hasDecided) = (leader.attachment + 1, 0, false)
            emit(.applyAttachment(term: term), next)
        }
        if term + 1 < scope.termCount, !leader.awaitsHandover || has(.transferBeforeHandover) {
            var next = state
            let isOmitted = has(.noHandover) || (has(.handoverOmitsDoomedSession) && leader.hasDecided)
            let idle = isOmitted ? 0 : leader.heard
            next[term] = ExpiryLeader(role: .steppedDown, attachment: leader.attachment, heard: idle)
            emit(.stepDown(term: term), next)
        }
    }

    /// Voters promise one by one, and a candidate can learn of its election after it has been superseded.
    private func electionSteps(_ state: ExpiryState, _ term: UInt8, _ emit: Emit) {
        guard term > 0, !checksLiveness || state[term - 1].role == .steppedDown else { return }
        let ballot: UInt8 = 1 &<< term
        func promise(_ change: (inout ExpiryState) -> Void) {
            var next = state
            change(&next)
            next.sortVoters()
            emit(.promise(term: term), next)
        }
        if state.voterA < ballot { promise { $0.voterA |= ballot } }
        if state.voterB < ballot, state.voterB != state.voterA { promise { $0.voterB |= ballot } }
        if state.voterC < ballot, state.voterC != state.voterB { promise { $0.voterC |= ballot } }
        guard state[term].role == .candidate, state.voterCount(where: { $0 & ballot != 0 }) >= 2 else { return }
        // The new leader may not have applied the latest attachments.
        for attachment in 0...state.committedAttachment {
            var next = state
            next[term] = ExpiryLeader(role: .leading, attachment: attachment, awaitsHandover: checksLiveness)
            emit(.lead(term: term, attachment: attachment), next)
        }
    }

    private func handoverSteps(_ state: ExpiryState, _ term: UInt8, _ emit: Emit) {
        let leader = state[term]
        let ballot: UInt8 = 1 &<< term
        let attestationsNeeded = has(.handoverWithoutAttestation) ? 0 : has(.attestationByOneVoter) ? 1 : 2
        var former: UInt8 = 0
        while former < scope.termCount {
            defer { former += 1 }
            let handover = state[former]
            guard handover.role == .steppedDown,
                handover.attachment == leader.attachment || has(.handoverIgnoresAttachment),
                state.voterCount(where: { $0 & ballot != 0 && $0 & (ballot - 1) < 2 &<< former }) >= attestationsNeeded
            else { continue }
            var next = state
            let idle = has(.handoverOverridesContacts) ? handover.heard : min(handover.heard, leader.reported)
            (next[term].heard, next[term].awaitsHandover) = (max(leader.heard, idle), false)
            emit(.receiveHandover(term: term, from: former), next)
        }
    }
}
