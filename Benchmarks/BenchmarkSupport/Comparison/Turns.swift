/// Returns the order in which servers run their rounds. The order reverses every round, because each run affects the
/// state of the machine for the next.
func turns(of count: Int, roundCount: Int) -> [(round: Int, index: Int)] {
    (0..<roundCount).flatMap { round in (0..<count).map { (round, round.isMultiple(of: 2) ? $0 : count - 1 - $0) } }
}
