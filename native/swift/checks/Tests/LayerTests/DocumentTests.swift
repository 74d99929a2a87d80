import Foundation
import SyncDaemon
import XCTest

private struct Card: Codable, Equatable {
    var id = UUID()
    var notes = ""
}

private struct Board: Codable {
    var count: UInt64 = 0
    var cards: [Card] = []
}

final class DocumentTests: XCTestCase {
    private func openBoard(with card: Card) async throws -> Document<Board> {
        try await startClient().create("board", content: Board(cards: [card]), initial: Board(), shape: [.text("/cards/*/notes")])
    }

    func testARecordIsFoundByItsUUIDAlsoInTheTrash() async throws {
        let card = Card(notes: "tent")
        let board = try await openBoard(with: card)
        XCTAssertEqual(try board.record(Card.self, id: card.id).get(), card)

        XCTAssertEqual(try board.update { $0.cards.removeFirst() }, card)
        let entry = try XCTUnwrap(board.trash().first)
        XCTAssertEqual(try entry.value.decode(Card.self), card)
        XCTAssertEqual(try board.emptyTrash(before: .distantPast), 0)
        try board.deleteFromTrash(entry)
        XCTAssertEqual(try board.trash(), [])
    }

    func testAPartReadsAsItsDefaultUntilItIsChanged() async throws {
        let board = try await openBoard(with: Card())
        let stock = try board.at("/stock", default: 10)
        try stock.update { $0 = 10 }
        XCTAssertEqual(try stock.get(), 10)
        assertFails(.notFound) { try board.at("/stock", as: Int.self).get() }
        try stock.update { $0 -= 1 }
        XCTAssertEqual(try board.at("/stock", as: Int.self).get(), 9)
        XCTAssertEqual(try stock.get(), 9)
        XCTAssertNil(try board.at("/label", as: String?.self, default: nil).get())
    }

    func testAnElementIsAppendedAfterThoseThatAreHidden() async throws {
        let document = try await startClient().open("lists", initial: ["list": AnyValue.array([.string("x")]), "count": .int(1)])
        let list = try document.at("/list", as: [Int].self)
        try list.append(1, undoable: false)
        XCTAssertFalse(try document.canUndo)
        try list.append(2)
        XCTAssertEqual(try document.get()["list"], .array([.string("x"), .int(1), .int(2)]))
        try document.undo()
        XCTAssertEqual(try list.get(), [1])

        let absent = try document.at("/absent", as: [[Int]].self)
        try absent.append([3])
        XCTAssertEqual(try absent.get(), [[3]])
        assertFails(.invalid, naming: "not a list") { try document.at("/count", as: [Int].self).append(1) }
    }

    func testAFailedConversionEndsItsUpdate() async throws {
        let board = try await openBoard(with: Card())
        assertFails(.invalid, naming: "/count") { try board.update { $0.count = .max } }
        assertFails(.invalid, naming: "expected String") { try board.at("/count", as: String.self).update { $0 = "" } }
        try board.update { $0.count += 1 }
        XCTAssertEqual(try board.get().count, 1)
    }

    func testAFieldRefusesRangesOutsideItsText() async throws {
        let card = Card(notes: "🦊 tent")
        let field = try await openBoard(with: card).record(Card.self, id: card.id).field("/notes")
        for (location, length) in [(NSNotFound, 0), (NSNotFound, 1), (3, -1), (3, .max)] {
            assertFails(.invalid) { try field.replace(NSRange(location: location, length: length), with: "x") }
        }
        try field.select(anchor: 7, head: 3)
        XCTAssertEqual(try field.selection.range, NSRange(3..<7))
        try field.close()
        assertFails(.closed) { try field.text }
    }

    func testEachLoopStartsWithThePresentStateAndGoesOnAfterAnError() async throws {
        let card = Card()
        let board = try await openBoard(with: card)
        let values = try board.record(Card.self, id: card.id).values()
        let loops = [values.makeAsyncIterator(), values.makeAsyncIterator()]
        for loop in loops {
            let first = try await loop.next()
            XCTAssertEqual(first, card)
        }

        try board.update { $0.cards = [] }
        let missing = await Task { try await loops[0].next() }.result
        assertFails(.notFound) { try missing.get() }
        try board.restore(XCTUnwrap(board.trash().first))
        let restored = try await loops[0].next()
        XCTAssertEqual(restored, card)
    }

    func testATaskThatIsAlreadyCancelledDoesNotWait() async throws {
        let board = try await openBoard(with: Card())
        let task = Task {
            withUnsafeCurrentTask { $0?.cancel() }
            try await board.waitSynced()
        }
        let result = await task.result
        XCTAssertThrowsError(try result.get()) { XCTAssert($0 is CancellationError) }
    }

    func testBytesAreAttachedAndDeleted() async throws {
        let board = try await openBoard(with: Card())
        let attachment = try await board.attach(Data([0, 1]), mediaType: "image/png")
        let bytes = try await board.readAttachment(attachment)
        XCTAssertEqual(bytes, Data([0, 1]))

        let remote = try XCTUnwrap(URL(string: "app://photos/a.png"))
        let download = await Task { try await board.download(attachment, to: remote) }.result
        assertFails(.invalid, naming: "URL of a file") { try download.get() }

        try await board.deleteAttachment(attachment)
        let read = await Task { try await board.readAttachment(attachment) }.result
        assertFails(.notFound) { try read.get() }
    }

    func testEveryRuleIsKnownToTheLibrary() async throws {
        let shape: [ShapeRule] = [
            .text("/a"), .counter("/b"), .flag("/c"), .set("/d"), .key("/e", field: "name"), .tag("/f", field: "type"),
            .atomic("/g"),
            .movable("/e/*"), .template("/h/*"), .resettable("/i"),
        ]
        let document = try await startClient().open("rules", initial: ["b": 1, "i": 2], shape: shape)
        XCTAssertEqual(try document.get(), ["b": 1, "i": 2])
    }
}
