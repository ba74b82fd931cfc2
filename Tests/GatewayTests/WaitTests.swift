import Gateway
import Testing

@testable import Simulation

struct WaitTests {
    @Test("the simulator has a mutant that loses the wake-ups of each wait", arguments: Wait.allCases)
    func mutant(wait: Wait) {
        #expect(Mutant.allCases.count { $0.lostWakeUp == wait } == 1)
    }
}
