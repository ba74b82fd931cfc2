/// A seeded generator (wyrand), which gives every store the same sequence of keys.
struct KeyGenerator: RandomNumberGenerator {
    private var state: UInt64

    init(seed: Int) { state = UInt64(seed) }

    mutating func next() -> UInt64 {
        state &+= 0xA076_1D64_78BD_642F
        let product = state.multipliedFullWidth(by: state ^ 0xE703_7ED1_A0B4_28DB)
        return product.high ^ product.low
    }

    mutating func number(below limit: Int) -> Int { Int(next() % UInt64(limit)) }
}
