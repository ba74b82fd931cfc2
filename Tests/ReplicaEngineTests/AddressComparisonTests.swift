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

    @Test(
        "a server is displaced if it and most voters have new addresses",
        arguments: [
            ("a b c", false), ("A y z", false), ("x b c", false), ("0.0.0.0", true), ("x y c", true), ("x y z", true),
            ("0.0.0.0 y z", true),
        ])
    func displacement(configured: String, isDisplaced: Bool) throws {
        #expect(try compare(configured).isDisplaced == isDisplaced)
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
