import Foundation
import SyncDaemon

struct Card: Codable, Identifiable {
    var id = UUID()
    var title: String
    var notes = ""
}

struct Board: Codable {
    var cards: [Card] = []
}

let (directory, server, title) = (CommandLine.arguments[1], CommandLine.arguments[2], CommandLine.arguments[3])
let token = ProcessInfo.processInfo.environment["TOKEN"]
let client = try await Client.start(directory: URL(filePath: directory), server: server, token: token)
let board = try await client.open("boards/team", initial: Board(), shape: [.text("/cards/*/notes")])
try board.update { $0.cards.append(Card(title: title)) }

let syncing = Task { try await board.waitSynced() }
Task {
    try await Task.sleep(for: .seconds(5))
    syncing.cancel()
}
if case .failure = await syncing.result { print("The card is saved, and will be sent by a later run.") }
for card in try board.get().cards { print(card.title) }
try await client.close()
