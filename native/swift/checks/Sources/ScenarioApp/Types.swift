import Foundation
import SyncDaemon

struct Card: HasDefaults {
    enum State: String, Codable {
        case open, done
    }

    static let defaults = Card(id: "")

    var id: String
    var title = ""
    var notes = ""
    var votes = 0
    var state = State.open
    var pinned = false
    var photo: Attachment?
}

struct Sample: Codable, Equatable {
    static let expected = Sample(
        nothing: nil, when: Date(timeIntervalSince1970: 1_896_093_000.25), bytes: Data([0, 1, 255]), whole: 2, infinite: -.infinity,
        big: (1 << 53) + 1, emoji: "\u{1f469}\u{200d}\u{1f469}\u{200d}\u{1f467} e\u{301}", likeTag: ["$bytes": "00"])

    var nothing: String?
    var when: Date
    var bytes: Data
    var whole: Double
    var infinite: Double
    var big: Int64
    var emoji: String
    var likeTag: [String: String]
}

struct Board: HasDefaults {
    static let defaults = Board()
    static let shape: [ShapeRule] = [
        .text("/todo/*/notes"), .text("/done/*/notes"), .counter("/todo/*/votes"), .counter("/done/*/votes"), .set("/tags"),
        .counter("/todo/*/stock"),
    ]

    var title = ""
    var clicks = 0
    var todo: [Card] = []
    var done: [Card] = []
    var tags: Set<String> = []
    var sample: Sample?

    func position(of id: String) throws -> Int {
        try present(todo.firstIndex { $0.id == id })
    }
}

struct User: Codable {
    var name: String
    var cursor: String?
}

/// A scenario has asked for something that is not there.
struct ScenarioError: Error {
    let reason: String
}

func present<Wrapped>(_ value: Wrapped?) throws -> Wrapped {
    guard let value else { throw ScenarioError(reason: "there is no such \(Wrapped.self)") }
    return value
}
