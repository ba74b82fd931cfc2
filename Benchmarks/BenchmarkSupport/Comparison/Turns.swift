/// The order in which several servers have their rounds. Each comes first as often as last: a round leaves the machine
/// otherwise than it found it.
func turns(of count: Int, roundCount: Int) -> [(round: Int, index: Int)] {
    (0..<roundCount).flatMap { round in (0..<count).map { (round, round.isMultiple(of: 2) ? $0 : count - 1 - $0) } }
}
