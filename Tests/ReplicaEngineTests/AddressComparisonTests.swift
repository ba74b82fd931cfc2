import CoreTypes
import Testing

@testable import ReplicaEngine

struct AddressComparisonTests {
    private func compare(_ configured: String, stored: String = "a b c") throws -> AddressComparison {
        let lists = try [configured, stored].map { hosts in
            try ServerList([]).parsing(
                ServerChange(joining: zip(1..., hosts.split(separator: " ")).map { "\($0)=\($1):2888" }))
        }
        return AddressComparison(configured: lists[0], stored: lists[1], own: ReplicaID(rawValue: 1))
    }

    @Test("only a complete set of addresses replaces the stored ones, and adds no server")
    func relocation() throws {
        #expect(try compare("w x y z").relocation?.joining.count == 3)
        #expect(try compare("x y c").relocation == nil)
        #expect(try compare("0.0.0.0 y z", stored: "x y z").agreesOnAll(after: nil))
        #expect(try compare("x y").relocation == nil)
        #expect(try compare("0.0.0.0 y z").relocation == nil)
    }

    @Test("a clone shares an address with its late members, and none with its original")
    func kinship() throws {
        func known(_ configured: String, _ stored: String) throws -> Set<UInt64> {
            Set(try compare(configured, stored: stored).knownAddressHashes)
        }
        #expect(try known("x y z", "x y z").isDisjoint(with: known("x y z", "a b c")) == false)
        #expect(try known("x y c", "x y z").isDisjoint(with: known("a b c", "a b c")))
    }
}
