import Testing

/// Explores all interleavings of a model of session expiry. Set `EXPLORE=n` in the environment to include the large
/// scopes, with up to n states each. Those are meant for optimized builds.
@Suite struct ExpiryExplorerTests {
    enum Name: CaseIterable {
        case oneLeader, twoLeaders, threeLeaders, reattachment
        /// Slack and grace, and decisions that rest on an earlier confirmation of leadership.
        case margins
        /// Liveness, with a silent client and two transfers.
        case transfers
        /// Liveness, with a silent client whose host has output for it.
        case extensions

        var scope: ExpiryScope {
            switch self {
            case .oneLeader: ExpiryScope(termCount: 1)
            case .twoLeaders: ExpiryScope()
            case .threeLeaders: ExpiryScope(termCount: 3, hasLateReports: false)
            case .reattachment: ExpiryScope(reattachmentCount: 1)
            case .margins: ExpiryScope(slack: 1, grace: 1, quorumLifetime: 1)
            case .transfers: ExpiryScope(termCount: 3, totalDelay: 1)
            case .extensions: ExpiryScope(totalDelay: 1, hasLateOutput: true)
            }
        }
    }

    private func explore(_ scope: ExpiryScope, with flaws: ExpiryFlaw...) -> ExpiryExplorer {
        var scope = scope
        scope.flaws = Set(flaws)
        var explorer = ExpiryExplorer(scope)
        explorer.run()
        return explorer
    }

    /// Also checks that the exploration reached the situations that its scope is about.
    private func expectPromisesHold(in scope: ExpiryScope) -> ExpiryExplorer {
        let explorer = explore(scope)
        print("expiry explorer, \(scope): \(explorer.stateCount) states, complete: \(explorer.isComplete)")
        if let violation = explorer.violation { Issue.record("\(violation)") }
        guard explorer.isComplete else { return explorer }
        #expect(explorer.expiryCount > 0)
        #expect(scope.termCount == 1 || explorer.handoverCount > 0)
        #expect(scope.reattachmentCount == 0 || explorer.voidExpiryCount > 0)
        if let delay = scope.totalDelay {
            #expect(explorer.latestExpiry == scope.timeout + scope.extensionMax + scope.grace + delay)
        }
        return explorer
    }

    @Test("no interleaving expires a connected client's session or keeps a silent one", arguments: Name.allCases)
    func promisesHold(_ name: Name) {
        #expect(expectPromisesHold(in: name.scope).isComplete)
    }

    @Test("every rule is needed", arguments: ExpiryFlaw.allCases.filter { $0 != .confirmsDoomedSession })
    func finds(_ flaw: ExpiryFlaw) {
        let name: Name =
            switch flaw {
            case .handoverWithoutAttestation, .attestationByOneVoter: .threeLeaders
            case .expiryIgnoresAttachment, .handoverIgnoresAttachment: .reattachment
            case .noHandover, .handoverOmitsDoomedSession, .transferBeforeHandover: .transfers
            case .unboundedExtension: .extensions
            default: .twoLeaders
            }
        let promise = explore(name.scope, with: flaw).violation?.split(separator: "\n").last
        #expect(promise?.hasPrefix(name.scope.totalDelay != nil ? "liveness" : "safety") == true)
    }

    /// A lease lapses before its leader can decide the expiry, so the refusal matters only if the lapse fails.
    @Test("refusing a doomed session protects a client whose host renews a lapsed lease")
    func refusalBacksUpTheLapse() {
        #expect(explore(Name.twoLeaders.scope, with: .confirmsDoomedSession).isComplete)
        #expect(explore(Name.oneLeader.scope, with: .renewalAfterLapse).isComplete)
        #expect(explore(Name.oneLeader.scope, with: .renewalAfterLapse, .confirmsDoomedSession).violation != nil)
    }

    @Test("the grace must cover the slack")
    func graceCoversSlack() {
        #expect(explore(ExpiryScope(slack: 1, grace: 0)).violation != nil)
    }

    static let largeScopes = [
        ExpiryScope(termCount: 3, reattachmentCount: 1),
        ExpiryScope(slack: 1, grace: 1, termCount: 3, quorumLifetime: 1),
        ExpiryScope(slack: 1, grace: 2, reattachmentCount: 2, quorumLifetime: 1),
        ExpiryScope(timeout: 6, slack: 1, grace: 1, reattachmentCount: 1),
        ExpiryScope(timeout: 9, slack: 1, grace: 2, termCount: 3, quorumLifetime: 1, totalDelay: 4),
        ExpiryScope(timeout: 6, slack: 1, grace: 1, termCount: 3, totalDelay: 2, hasLateOutput: true),
    ]

    @Test("the promises hold in large scopes", .enabled(if: environment("EXPLORE") != nil), arguments: largeScopes)
    func large(_ scope: ExpiryScope) {
        var scope = scope
        scope.stateCountMax = environment("EXPLORE").flatMap { Int($0) } ?? 0
        _ = expectPromisesHold(in: scope)
    }
}
