import Foundation
internal import SyncDaemonFFI

/// Stores documents in a directory, and syncs them with a daemon. It runs until `close`, even if the app keeps no reference to it.
public final class Client: Sendable {
    private let raw: RawClient

    private init(_ raw: RawClient) {
        self.raw = raw
    }

    /// Opens a directory, and connects in the background. Fails with `busy` if another client has the directory.
    ///
    /// Without `server`, documents stay on the device. `authority` has further certificates to trust, in PEM format. The daemon
    /// lists the client under `name`.
    ///
    /// `user` says whose local data this is. It is needed unless the app has no users, or `token` has a `sub` claim.
    public static func start(
        directory: URL, server: String? = nil, token: String? = nil, authority: Data? = nil, name: String = "swift",
        user: String? = nil
    ) async throws -> Client {
        let options = try RawOptions(
            directory: filePath(directory), server: server, name: name, token: token, authority: authority, user: user)
        let client = Client(try await whole { try await startRawClient(options: options) })
        await RunningClients.shared.add(client)
        return client
    }

    /// Starts a client that calls `token` for an access token, at first and whenever the daemon refuses the last one. An app with
    /// users passes `user`.
    public static func start(
        directory: URL, server: String?, authority: Data? = nil, name: String = "swift", user: String? = nil,
        token: @escaping @Sendable () async throws -> String
    ) async throws -> Client {
        let client = try await start(
            directory: directory, server: server, token: nil, authority: authority, name: name, user: user)
        let supplier = Task { try await client.supplyTokens(from: token) }
        await RunningClients.shared.add(client, tokenSupplier: supplier)
        return client
    }

    /// Saves all edits, ends all streams and frees the directory. A connected daemon gets five seconds to take the edits.
    public func close() async throws {
        await RunningClients.shared.remove(self)
        try await whole(raw.shutDown)
    }

    /// Closes the client, and removes its user's data from this device. `close` keeps the data for the user's return.
    ///
    /// Fails with `busy` and keeps running if no daemon has some of the changes. With `force`, those are dropped.
    public func logOut(force: Bool = false) async throws {
        try await whole { try await raw.logOut(force: force) }
        try await close()
    }

    /// Opens a document as the type of `initial`, without waiting for the network.
    ///
    /// All devices must give the same initial content. To start one document with content of its own, use `create`.
    public func open<Content>(_ name: String, initial: Content, shape: [ShapeRule] = []) async throws -> Document<Content> {
        try await open(name, initial: initial, shape: shape, content: nil)
    }

    /// Opens a new document, and writes `content` over `initial`. Fails with `exists` if this device has edits of it.
    public func create<Content>(
        _ name: String, content: Content, initial: Content, shape: [ShapeRule] = []
    ) async throws -> Document<Content> {
        try await open(name, initial: initial, shape: shape, content: JSON.encode(content))
    }

    /// The names of the documents on this device. To get those of the daemon, `subscribe` and `waitSynced` first.
    public func list(prefix: String = "") async throws -> [String] {
        try await whole { try await raw.listDocuments(prefix: prefix) }
    }

    /// Syncs all documents whose names start with a prefix, until the client closes.
    public func subscribe(prefix: String) async throws {
        try await whole { try await raw.subscribe(prefix: prefix) }
    }

    /// Ends a subscription. The documents stay on the device.
    public func unsubscribe(prefix: String) async throws {
        try await whole { try await raw.unsubscribe(prefix: prefix) }
    }

    /// Deletes a document on all devices. Returns `false` if this device had nothing to delete.
    @discardableResult
    public func delete(_ name: String) async throws -> Bool {
        try await whole { try await raw.deleteDocument(name: name) }
    }

    /// Frees the name of a deleted document. Returns `false` if this device knows no such document.
    @discardableResult
    public func reuseName(_ name: String) async throws -> Bool {
        try await whole { try await raw.reuseName(name: name) }
    }

    /// Drops this device's copy of a document. Fails with `busy` while it is open, subscribed or unsent.
    public func forget(_ name: String) async throws {
        try await whole { try await raw.forget(name: name) }
    }

    /// The deleted documents in which this device had unsent edits. They stay until they are discarded.
    public func droppedCopies() async throws -> [DroppedCopy] {
        try await JSON.decode(whole(raw.droppedCopies))
    }

    /// Removes a dropped copy for good, and returns whether it existed.
    @discardableResult
    public func discardDroppedCopy(_ copy: DroppedCopy) async throws -> Bool {
        try await whole { try await raw.discardDroppedCopy(name: copy.name, id: copy.id) }
    }

    /// The state of the connection, and of all documents together.
    public func status() async throws -> ClientStatus {
        try await JSON.decode(whole(raw.status))
    }

    /// Waits until this device has all subscribed documents, and the daemon has all its edits. Cancel the task to stop waiting.
    public func waitSynced() async throws {
        try await stoppable(raw.waitSynced)
    }

    /// Waits until all edits are on disk, and closes the connection. The process may then be killed.
    public func suspend() async throws {
        try await whole(raw.suspendClient)
    }

    /// Connects at once. Call it after `suspend`, and whenever the device has woken up or changed its network.
    public func resume() throws {
        try call(raw.resumeClient)
    }

    /// Sets the access token, and connects with it at once. Another user's token fails with `invalid`, and stops the client.
    public func setToken(_ token: String) throws {
        try call { try raw.setToken(token: token) }
    }

    private func open<Content>(
        _ name: String, initial: Content, shape: [ShapeRule], content: String?
    ) async throws -> Document<Content> {
        let initial = try JSON.encode(initial)
        let rules = shape.map(\.raw)
        let document = try await whole { try await raw.openDocument(name: name, initial: initial, rules: rules, content: content) }
        return try Document(document)
    }

    /// It ends with the error of the wait, when the client closes.
    private func supplyTokens(from fetch: () async throws -> String) async throws {
        while true {
            try await stoppable(raw.waitTokenNeeded)
            do {
                try setToken(await fetch())
            } catch {
                try Task.checkCancellation()
                // The device may be offline. The next wait has a pause.
                warn("the app could not fetch an access token for its user: \(error)")
            }
        }
    }
}

/// Swift may release a client right after its last use, while the app still edits its documents. This keeps it until `close`.
private actor RunningClients {
    static let shared = RunningClients()

    private var running: [ObjectIdentifier: (client: Client, tokenSupplier: Task<Void, any Error>?)] = [:]

    func add(_ client: Client, tokenSupplier: Task<Void, any Error>? = nil) {
        running[ObjectIdentifier(client)] = (client, tokenSupplier)
    }

    func remove(_ client: Client) {
        let removed = running.removeValue(forKey: ObjectIdentifier(client))
        removed?.tokenSupplier?.cancel()
    }
}
