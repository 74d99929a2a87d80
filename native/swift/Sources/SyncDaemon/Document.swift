import Foundation
internal import SyncDaemonFFI

/// An open document. It has the calls of a `Part` for its whole content. Cancel a task to end its wait.
public final class Document<Content: Codable & Sendable>: Part<Content>, @unchecked Sendable {
    private let raw: RawDocument

    init(_ raw: RawDocument) throws {
        self.raw = raw
        super.init(part: try call(raw.root))
    }

    /// Ends this object's streams, waits and fields. Its edits are still saved and sent.
    public func close() throws {
        try call(raw.release)
    }

    // MARK: Status

    /// Where the document's edits are now.
    public var status: Status {
        get throws { try JSON.decode(call(raw.status)) }
    }

    /// Follows the status.
    public func statuses() -> Changes<Status> {
        Changes(watch: { try self.raw.watchStatus() }, decode: { try JSON.decode($0) })
    }

    /// Waits until the edits so far are on this device's disk.
    public func waitStored() async throws {
        try await stoppable(raw.waitStored)
    }

    /// Waits until the document has caught up with the daemon, and that has the edits so far on its disk.
    public func waitSynced() async throws {
        try await stoppable(raw.waitSynced)
    }

    // MARK: Undo and the trash

    /// Whether there is a step to undo.
    public var canUndo: Bool {
        get throws { try call(raw.canUndo) }
    }

    /// Whether there is a step to redo.
    public var canRedo: Bool {
        get throws { try call(raw.canRedo) }
    }

    /// Undoes this device's last step, and returns whether there was one. Edits within 500 ms form one step.
    @discardableResult
    public func undo() throws -> Bool {
        try call(raw.undo)
    }

    /// Redoes the last undone step, and returns whether there was one.
    @discardableResult
    public func redo() throws -> Bool {
        try call(raw.redo)
    }

    /// Ends the undo step, so that the next edit begins another however soon it follows.
    public func stopCapturing() throws {
        try call(raw.stopCapturing)
    }

    /// The deleted records, the latest first.
    public func trash() throws -> [Trashed] {
        try JSON.decode(call(raw.trash))
    }

    /// Moves a record from the trash to where it was.
    public func restore(_ entry: Trashed) throws {
        try call { try raw.restore(id: entry.id) }
    }

    /// Deletes a record in the trash for good.
    public func deleteFromTrash(_ entry: Trashed) throws {
        try call { try raw.deleteFromTrash(id: entry.id) }
    }

    /// Deletes the records that were moved to the trash before a time, or all of them. Returns their number.
    @discardableResult
    public func emptyTrash(before time: Date? = nil) throws -> Int {
        let milliseconds = try time.map(Timestamp.milliseconds)
        return Int(try call { try raw.emptyTrash(before: milliseconds) })
    }

    // MARK: Presence

    /// Shows a struct or a dictionary of at most 16 KiB to the others who have the document open. `nil` ends that.
    public func setPresence(_ state: (any Encodable)?) throws {
        let state = try JSON.encode(state ?? AnyValue.null)
        try call { try raw.setPresence(state: state) }
    }

    /// The states of the others, by their ids. A state that does not fit the type is left out.
    public func peers<Peer: Decodable>(_ type: Peer.Type) throws -> [String: Peer] {
        try JSON.decode(call(raw.peers))
    }

    /// Follows the states of the others.
    public func watchPeers<Peer: Decodable & Sendable>(_ type: Peer.Type) -> Changes<[String: Peer]> {
        Changes(watch: { try self.raw.watchPeers() }, decode: { try JSON.decode($0) })
    }

    // MARK: Attachments

    /// Attaches bytes, and returns the reference to write into the document. This works offline.
    public func attach(_ data: Data, mediaType: String) async throws -> Attachment {
        try await JSON.decode(whole { try await raw.attach(bytes: data, mediaType: mediaType) })
    }

    /// Attaches a file of up to 1 GiB, and returns the reference to write into the document. This works offline.
    public func attach(file: URL, mediaType: String) async throws -> Attachment {
        let path = try filePath(file)
        return try await JSON.decode(whole { try await raw.attachFile(path: path, mediaType: mediaType) })
    }

    /// The bytes of an attachment. It waits while they have not arrived.
    public func readAttachment(_ attachment: Attachment) async throws -> Data {
        let reference = try JSON.encode(attachment)
        return try await stoppable { try await raw.attachment(reference: reference, stop: $0) }
    }

    /// Like `readAttachment`, but writes a file, which appears only when it is complete.
    public func download(_ attachment: Attachment, to file: URL) async throws {
        let reference = try JSON.encode(attachment)
        let path = try filePath(file)
        try await stoppable { try await raw.download(reference: reference, path: path, stop: $0) }
    }

    /// Deletes an attachment on all devices.
    public func deleteAttachment(_ attachment: Attachment) async throws {
        let reference = try JSON.encode(attachment)
        try await whole { try await raw.deleteAttachment(reference: reference) }
    }
}
