import Testing

@testable import AviaryCommon

@Suite("The stored form of collections")
struct RecordEncodingTests {
    private struct Plan: Codable {
        struct Step: Codable, Hashable {
            var name: String
            var done: Bool?
        }

        enum Action: Codable { case run(count: Int), stop }

        enum Color: String, Codable {
            case red, other

            init(from decoder: any Decoder) throws { self = Color(rawValue: try String(from: decoder)) ?? .other }
        }

        struct Title: Codable {
            var text: String?

            init(from decoder: any Decoder) throws {
                let members = try [String: String](from: decoder)
                text = members["text"] ?? members["formerText"]
            }
        }

        struct Size: Codable {
            var form = 2
            var amount: Int

            init(from decoder: any Decoder) throws {
                let members = try [String: Int](from: decoder)
                amount = members["amount", default: 0] * (members["form"] == 1 ? 1_000 : 1)
            }
        }

        var size: Size?
        var byFlag: [Bool: Step]?
        var colors: [Color]?
        var first: Step?
        var steps: [Step]?
        var set: Set<Step>?
        var labels: [String: Int]?
        var action: Action?
        var color: Color?
        var title: Title?
    }

    private let schema = RecordSchema<Plan>(
        CollectionLayout("/plans", isEphemeral: false, acl: .init([AccessRule.open])), key: { _ in 0.encodedKey },
        indexKeys: [])

    /// The texts have single quotes in place of double ones.
    private func put(_ stored: String, _ change: (inout Plan) -> Void) throws -> String {
        let value = ZnodeValue(path: "/plans/records/a0", data: Array(stored.replacing("'", with: "\"").utf8))
        let former = try? schema.decode(value)
        var plan = former ?? Plan()
        change(&plan)
        return String(utf8: try schema.merge(schema.encode(plan).json, into: value, former: former)).replacing(
            "\"", with: "'")
    }

    @Test("a put keeps unknown members exactly, and removes known ones")
    func members() throws {
        #expect(
            try put("{ 'z': 123456789012345678901234.50, 'first': {'n\\u0061me':'a','done':true,'x':[{}]} }") {
                $0.first?.done = nil
            }
                == "{'first':{'name':'a','x':[{}]},'z':123456789012345678901234.50}")
        #expect(try put("{'first':{'name':'a','x':1},'z':1}") { $0.first = nil } == "{'z':1}")
        #expect(try put("{'labels':{'a':1,'b':2},'z':1}") { $0.labels?["a"] = nil } == "{'labels':{'b':2},'z':1}")
        #expect(try put("{'action':{'run':{'count':1,'x':1}}}") { $0.action = .stop } == "{'action':{'stop':{}}}")
        #expect(try put("{'color':'blue'}") { $0.labels = [:] } == "{'color':'blue','labels':{}}")
        #expect(try put("{'color':'blue'}") { $0.color = .red } == "{'color':'red'}")
        #expect(try put("{'title':{'formerText':'a','x':'b'}}") { $0.title?.text = nil } == "{'title':{'x':'b'}}")
        #expect(try put("{'title':{'formerText':'a','x':'b'}}") { $0.title?.text = "c" }.contains("'text':'c'"))
    }

    @Test("a put over an undecodable record keeps the members that the type ignores")
    func undecodable() throws {
        #expect(
            try put("{'action':{'pause':{}},'color':'red','z':1}") { $0.action = .stop }
                == "{'action':{'stop':{}},'z':1}")
        for garbage in ["", "{'a':", "\u{1}", "{'a':'\\", String(repeating: "[", count: 100_000)] {
            #expect(try put(garbage) { $0.color = .red } == "{'color':'red'}")
        }
    }

    @Test("unknown members follow their array elements, or the put is refused")
    func elements() throws {
        let stored = "{'steps':[{'name':'a','x':1},{'name':'b','x':2}]}"
        #expect(try put(stored) { $0.steps?.reverse() } == "{'steps':[{'name':'b','x':2},{'name':'a','x':1}]}")
        #expect(try put(stored) { $0.steps?.removeFirst() } == "{'steps':[{'name':'b','x':2}]}")
        #expect(
            try put(stored) { $0.steps?[1].done = true }
                == "{'steps':[{'name':'a','x':1},{'done':true,'name':'b','x':2}]}")
        let set = try put(stored.replacing("steps", with: "set")) { $0.set?.insert(Plan.Step(name: "c")) }
        #expect(["{'name':'a','x':1}", "{'name':'b','x':2}", "{'name':'c'}"].allSatisfy { set.contains($0) })
        #expect(throws: AviaryError.self) { try put(stored) { $0.steps = [Plan.Step(name: "b", done: true)] } }
        #expect(throws: AviaryError.self) { try put(stored.replacing("'b'", with: "'a'")) { $0.steps?.removeFirst() } }
        #expect(
            try put("{'steps':[{'name':'a'},{'name':'b','done':null}]}") { $0.steps = [Plan.Step(name: "c")] }
                == "{'steps':[{'name':'c'}]}")
    }

    @Test("an element is never given another's members")
    func guesses() throws {
        #expect(throws: AviaryError.self) { try put("{'steps':[{'name':'a','x':1}]}") { $0.steps?[0].name = "b" } }
        func move(_ plan: inout Plan) { plan.steps = plan.first.take().map { [$0] } }
        #expect(throws: AviaryError.self) { try put("{'first':{'name':'a','x':1}}", move) }
        #expect(try put("{'first':{'name':'a'},'z':1}", move) == "{'steps':[{'name':'a'}],'z':1}")
        let pairs = try put("{'byFlag':[true,{'name':'a','x':1},false,{'name':'b','x':2}]}") {
            $0.byFlag = [true: Plan.Step(name: "b"), false: Plan.Step(name: "a")]
        }
        #expect(pairs.contains("true,{'name':'b','x':1}") && pairs.contains("false,{'name':'a','x':2}"))
        let undecodable = "{'first':1,'steps':[{'name':'a','x':1},{'name':'b','x':2}]}"
        #expect(try put(undecodable) { $0.steps = [Plan.Step(name: "b")] } == "{'steps':[{'name':'b','x':2}]}")
        func convert(to new: String) throws -> String {
            let texts = [#"[{"n":0,"x":1},{"n":1,"x":2}]"#, #"[{"n":0},{"n":1}]"#, new].map { Array($0.utf8) }
            return String(utf8: try RecordMerge.convert(stored: texts[0], seen: texts[1], new: texts[2], path: "/a"))
        }
        #expect(try convert(to: #"[{"m":0},{"m":1}]"#) == #"[{"m":0,"x":1},{"m":1,"x":2}]"#)
        for new in [#"[{"n":1},{"n":0}]"#, "2"] { #expect(throws: AviaryError.self) { try convert(to: new) } }
    }

    @Test("a decoder may convert an older form, or replace an unknown value")
    func convertingDecoder() throws {
        #expect(
            try put("{'size':{'amount':1,'form':1},'z':1}") { $0.size?.amount += 1 }
                == "{'size':{'amount':1001,'form':2},'z':1}")
        #expect(try put("{'colors':['red','blue']}") { $0.colors?.removeFirst() } == "{'colors':['blue']}")
        #expect(schema.misreads(ZnodeValue(path: "/a", data: Array(#"{"colors":["red","blue"]}"#.utf8))))
        #expect(!schema.misreads(ZnodeValue(path: "/a", data: Array(#"{"colors":["red"],"z":1}"#.utf8))))
    }

    @Test("records have the documented versions")
    func versions() {
        let golden = [
            (#"{"a":1}"#, 1, #"{"a":1}"#), (#"{"a":1}"#, 2, #"{"$aviary.version":2,"a":1}"#),
            ("[1]", 2, #"{"$aviary.version":2,"$aviary.value":[1]}"#),
            ("{}", 2, #"{"$aviary.version":2,"$aviary.value":{}}"#),
            (#"{"$aviary.version":9}"#, 1, #"{"$aviary.version":1,"$aviary.value":{"$aviary.version":9}}"#),
            (#"{"a":"$aviary.version"}"#, 3, #"{"$aviary.version":3,"a":"$aviary.version"}"#),
        ]
        for (json, version, data) in golden {
            #expect(String(utf8: VersionedJSON(Array(json.utf8), version: version).data) == data)
            for text in [data, " " + data] where version > 1 || text == data {
                let read = VersionedJSON(stored: Array(text.utf8))
                #expect(read.version == version && String(utf8: read.json) == json)
            }
        }
    }

    @Test("catalogs have the documented lines")
    func catalogs() throws {
        let text = "version 3 migrating email\nemail unique ready 2\nversion multiple building\n"
        let catalog = try #require(IndexCatalog(Array(text.utf8)))
        #expect(catalog.version == 3 && catalog.keyIndex == "email" && catalog["email"]?.index.version == 2)
        #expect(String(utf8: catalog.data) == text)
        for text in ["a", "a unique", "a unique ready b", "version 2 done"] {
            #expect(IndexCatalog(Array(text.utf8)) == nil)
        }
    }
}
