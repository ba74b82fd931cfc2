import CoreTypes
import Testing
import ZooKeeperWire

@Suite("Extensions keep their encoding")
struct ExtensionTests {
    @Test("the list of extensions skips unknown entries")
    func list() throws {
        let list = ExtensionList([.childPage, .administer])
        #expect(try list.data == Golden()["extensionList"])
        #expect(ExtensionList(data: Array("7000,,later,7001,99999999999".utf8)) == list)
    }

    @Test("a page of children and its request")
    func page() throws {
        let (requestBytes, pageBytes) = try (Golden()["childPageRequest"], Golden()["childPage"])
        let request = ChildPageRequest(path: Array("/q".utf8), after: [0x61], limit: 2)
        let page = ChildPage(names: [[0x62], [0x63]], isLast: true)
        #expect(encoded(request.encode) == requestBytes && encoded(page.encode) == pageBytes)
        let both = requestBytes + pageBytes
        var reader = JuteReader(both.span.bytes)
        #expect(try ChildPageRequest(from: &reader) == request)
        #expect(try ChildPage(from: &reader) == page)
    }
}
