import Foundation
import SyncDaemon

/// A name and its arguments.
struct Command {
    let words: [AnyValue]

    subscript<Argument: Decodable>(index: Int) -> Argument {
        get throws { try words[index].decode(Argument.self) }
    }

    func file(_ index: Int) throws -> URL {
        URL(filePath: try self[index] as String)
    }
}

/// The commands are those of native/python/tests/app.py.
@MainActor
final class App {
    private var client: Client!
    private var board: Document<Board>!
    private var titles: [String] = []
    private var hasEnded = false
    private var form: (part: Part<Card>, base: Card)!
    private var field: Field!
    /// The string of a text box.
    private let box = NSMutableString(string: "")
    private var shown: String { box.substring(from: 0) }

    func run(_ command: Command) async throws -> (any Encodable & Sendable)? {
        let name: String = try command[0]
        switch name {
        // The client.
        case "start":
            try await start(
                command.file(1), server: command[2], tokenFile: command[3], authorityFile: command[4], user: command[5])
        case "startSecond": try await Client.start(directory: command.file(1)).close()
        case "close": try await client.close()
        case "logOut": try await client.logOut(force: command[1])
        case "suspend": try await client.suspend()
        case "resume": try client.resume()
        case "clientStatus": return try await entries(of: client.status()).filter { $0.key != "isSynced" }
        case "subscribe":
            try await client.subscribe(prefix: command[1])
            try await client.waitSynced()
        case "list": return try await client.list(prefix: command[1])
        case "delete": return try await client.delete(command[1])
        case "reuseName": return try await client.reuseName(command[1])
        case "forget": try await client.forget(command[1])
        case "takeDroppedCopies": return try await takeDroppedCopies()

        // The document.
        case "open": board = try await client.open(command[1], initial: Board(), shape: Board.shape)
        case "create":
            board = try await client.create(command[1], content: Board(title: command[2]), initial: Board(), shape: Board.shape)
        case "openWithText": _ = try await client.open(command[1], initial: Board(), shape: [.text(command[2])])
        case "closeDocument": try board.close()
        case "status": return try entries(of: board.status).filter { $0.key != "storeFailure" }
        case "waitStatus": try await waitStatus(command[1], command[2])
        case "waitStored": try await board.waitStored()
        case "waitSynced": try await board.waitSynced()
        case "cancelWaits": return try await cancelWaits()
        case "cancelCreate": try await cancelCreate(command[1], title: command[2])

        // Reading.
        case "get": return try summary()
        case "getString": return try board.at(command[1], as: String.self).get()
        case "hidden": return try board.hidden().count
        case "hasSample":
            let sample = try board.get().sample
            return sample == .expected && sample?.emoji.utf8.elementsEqual(Sample.expected.emoji.utf8) == true
        case "watchTitles": try watchTitles()
        case "seenTitles": return ["titles": try AnyValue(encoding: titles), "hasEnded": .bool(hasEnded)]

        // Updates.
        case "setTitle": try setTitle(command[1])
        case "setTitleWithoutUndo": try board.at("/title", as: String.self).update(undoable: false) { $0 = try command[1] }
        case "writeSample": try board.update { $0.sample = .expected }
        case "tag": try board.update { try $0.tags.insert(command[1]) }
        case "add": try board.update { try $0.todo.append(Card(id: command[1], notes: command[2])) }
        case "append": try board.at("/todo", as: [Card].self).append(Card(id: command[1]))
        case "addToStock": return try addToStock(command[1], amount: command[2])
        case "addMany":
            let count: Int = try command[1]
            try board.update { $0.todo += (0..<count).map { Card(id: "c\($0)") } }
        case "finish": try board.update { try $0.done.append($0.todo.remove(at: $0.position(of: command[1]))) }
        case "remove": try board.update { try $0.todo.remove(at: $0.position(of: command[1])) }
        case "rename": try card(command[1]).update { $0.title = try command[2] }
        case "vote": try card(command[1]).update { $0.votes += 1 }
        case "voteSlowly": return try voteSlowly(command[1], milliseconds: command[2])
        case "click": try await click(threads: command[1], times: command[2])
        case "failInUpdate": return try failInUpdate()
        case "reenter": return try reenter()
        case "openForm":
            let part = try card(command[1])
            form = (part, try part.get())
        case "saveForm":
            var edited = form.base
            edited.title = try command[1]
            edited.notes = try command[2]
            return try form.part.update(from: form.base, to: edited).map(\.path)

        // Undo and the trash.
        case "stopCapturing": try board.stopCapturing()
        case "undo": return try board.undo()
        case "redo": return try board.redo()
        case "menu": return try ["canUndo": board.canUndo, "canRedo": board.canRedo]
        case "trash":
            return try board.trash().map {
                ["origin": try AnyValue(encoding: $0.origin), "deletedAt": .double($0.deletedAt.timeIntervalSince1970 * 1000)]
            }
        case "restoreLatest": try board.restore(present(board.trash().first))
        case "emptyTrash": return try board.emptyTrash()

        // A text box. Positions are found in its string, so they have the language's own unit.
        case "openField":
            field = try card(command[1]).field("/notes")
            box.setString(try field.text)
        case "replace":
            let (start, end): (Int, Int) = try (command[1], command[2])
            try replace(NSRange(location: start, length: end - start), with: command[3])
        case "typeAfter":
            let anchor = box.range(of: try command[1], options: .literal)
            try replace(NSRange(location: anchor.upperBound, length: 0), with: command[2])
        case "typeAtCaret": try typeAtCaret(command[1])
        case "takeChanges": return try takeChanges()
        case "waitBox":
            let text: String = try command[1]
            for try await _ in field.changes() where try takeChanges().utf8.elementsEqual(text.utf8) { break }

        // Presence and attachments.
        case "showCaret": try board.setPresence(User(name: command[1], cursor: field.cursor(at: field.selection.head)))
        case "leave": try board.setPresence(nil)
        case "waitCaret": return try await waitCaret(command[1])
        case "attach":
            let photo = try await board.attach(file: command.file(2), mediaType: "image/png")
            try card(command[1]).update { $0.photo = photo }
        case "download":
            let photo = try present(card(command[1]).get().photo)
            try await board.download(photo, to: command.file(2))
            let size = try await board.readAttachment(photo).count
            return ["size": AnyValue.int(Int64(size)), "type": .string(photo.type)]

        default: throw ScenarioError(reason: "there is no command \(name)")
        }
        return nil
    }

    private func start(_ directory: URL, server: String?, tokenFile: String?, authorityFile: String?, user: String?) async throws {
        let authority = try authorityFile.map { try Data(contentsOf: URL(filePath: $0)) }
        guard let tokenFile else {
            client = try await Client.start(directory: directory, server: server, authority: authority, user: user)
            return
        }
        client = try await Client.start(directory: directory, server: server, authority: authority, user: user) {
            try String(contentsOfFile: tokenFile, encoding: .utf8)
        }
    }

    /// Discards the dropped copies, and returns their names and titles.
    private func takeDroppedCopies() async throws -> [[String: String]] {
        var taken: [[String: String]] = []
        for copy in try await client.droppedCopies() {
            taken.append(["name": copy.name, "title": try copy.value.decode(Board.self).title])
            try await client.discardDroppedCopy(copy)
        }
        return taken
    }

    private func entries(of value: some Encodable) throws -> [String: AnyValue] {
        try AnyValue(encoding: value).decode([String: AnyValue].self)
    }

    private func card(_ id: String) throws -> Part<Card> {
        try board.record(Card.self, id: id)
    }

    private func waitStatus(_ key: String, _ value: AnyValue) async throws {
        for try await status in board.statuses() where try entries(of: status)[key] == value { return }
    }

    /// Cancels a wait for the daemon and a wait in a stream, and counts those that ended as cancelled.
    private func cancelWaits() async throws -> Int {
        let tasks = [Task { try await board.waitSynced() }, Task { for try await _ in board.values() {} }]
        try await Task.sleep(for: .milliseconds(100))
        var count = 0
        for task in tasks {
            task.cancel()
            if case .failure(is CancellationError) = await task.result { count += 1 }
        }
        return count
    }

    private func cancelCreate(_ name: String, title: String) async {
        let task = Task {
            try await client.create(name, content: Board(title: title, clicks: 1), initial: Board(), shape: Board.shape)
        }
        await Task.yield()
        task.cancel()
        _ = await task.result
    }

    private func summary() throws -> [String: AnyValue] {
        func column(_ cards: [Card]) throws -> AnyValue {
            try AnyValue(encoding: cards.map { try entries(of: $0).filter { $0.key != "state" && $0.key != "photo" } })
        }
        let content = try board.get()
        return try [
            "title": .string(content.title), "clicks": .int(Int64(content.clicks)), "todo": column(content.todo),
            "done": column(content.done), "tags": AnyValue(encoding: content.tags.sorted()),
        ]
    }

    /// Follows the title. From inside its loop, it answers `ping` with `pong`, and closes the document at `close`.
    private func watchTitles() throws {
        titles = []
        hasEnded = false
        let part = try board.at("/title", as: String.self)
        Task {
            for try await title in part.values() {
                titles.append(title)
                if title == "ping" { try setTitle("pong") }
                if title == "close" { try board.close() }
            }
            hasEnded = true
        }
    }

    private func setTitle(_ title: String) throws {
        try board.update { $0.title = title }
    }

    /// No card has this key at first.
    private func addToStock(_ id: String, amount: Int) throws -> Int {
        let stock = try card(id).at("/stock", default: 10)
        try stock.update { $0 += amount }
        return try stock.get()
    }

    /// Votes in an update of the whole board that takes this long, and returns how often its closure has run.
    private func voteSlowly(_ id: String, milliseconds: Double) throws -> Int {
        var runs = 0
        try board.update { content in
            runs += 1
            Thread.sleep(forTimeInterval: milliseconds / 1000)
            let position = try content.position(of: id)
            content.todo[position].votes += 1
        }
        return runs
    }

    private func click(threads: Int, times: Int) async throws {
        let board: Document<Board> = board
        let click: @Sendable () throws -> Void = {
            for _ in 0..<times { try board.update { $0.clicks += 1 } }
        }
        let tasks = (0..<threads).map { _ in Task { try await onThread(click) } }
        for task in tasks { try await task.value }
    }

    /// Changes the title and throws. Returns whether the app's own error has come out.
    private func failInUpdate() throws -> Bool {
        do {
            return try board.update { content in
                content.title = "never written"
                throw ScenarioError(reason: "the app's own error")
            }
        } catch is ScenarioError {
            return true
        }
    }

    /// Reads, updates and closes from inside an update. Returns what it has read, and whether the inner update was busy.
    private func reenter() throws -> [String: AnyValue] {
        try board.update { content in
            content.title = "outer"
            let read = try board.get().title
            var wasBusy = false
            do {
                try setTitle("inner")
            } catch let error as SyncError {
                wasBusy = error.kind == .busy
            }
            try board.close()
            return ["read": .string(read), "wasBusy": .bool(wasBusy)]
        }
    }

    private func replace(_ range: NSRange, with text: String) throws {
        try field.replace(range, with: text)
        box.replaceCharacters(in: range, with: text)
    }

    /// Reports the box's whole string, as some toolkits do.
    private func typeAtCaret(_ text: String) throws {
        let caret = try field.selection.head
        box.insert(text, at: caret)
        try field.setText(shown, caret: caret + text.utf16.count)
    }

    private func takeChanges() throws -> String {
        for change in try field.takeChanges() { box.replaceCharacters(in: change.range, with: change.text) }
        return shown
    }

    /// Waits for a user, and returns the text before that user's caret.
    private func waitCaret(_ name: String) async throws -> String? {
        for try await peers in board.watchPeers(User.self) {
            guard let user = peers.values.first(where: { $0.name == name }) else { continue }
            return try box.substring(to: present(field.position(of: present(user.cursor))))
        }
        return nil
    }
}
