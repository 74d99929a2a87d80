import Foundation
internal import SyncDaemonFFI

/// A document or a part of it, as a value of the type `Content`.
///
/// Its calls work at once, on any thread, and never wait for the network or the disk. Their cost grows with the part, so narrow a
/// large document with `record` or `at`. They fail with `notFound` while the part is missing.
public class Part<Content: Codable & Sendable>: @unchecked Sendable {
    // The compiler cannot check `Sendable` for a class that has a subclass. The lock guards the only variable.
    private let part: RawPart
    private let lock = NSLock()
    private var hasWarned = false

    init(part: RawPart) {
        self.part = part
    }

    /// The part at a JSON pointer inside this one. To reach into a list, use `record`.
    public func at<Inner>(_ path: String, as type: Inner.Type) throws -> Part<Inner> {
        Part<Inner>(part: try call { try part.at(path: path) })
    }

    /// The part at a JSON pointer inside this one, which reads as `default` while its key is absent.
    public func at<Inner>(_ path: String, as type: Inner.Type = Inner.self, default value: Inner) throws -> Part<Inner> {
        let value = try JSON.encode(value)
        return Part<Inner>(part: try call { try part.at(path: path).orDefault(value: value) })
    }

    /// The record with this id, at any depth inside this part. It follows the record when that moves.
    public func record<Record>(_ type: Record.Type, id: some Encodable, key: String = "id") throws -> Part<Record> {
        let id = try JSON.encode(id)
        return Part<Record>(part: try call { try part.record(key: key, id: id) })
    }

    /// The present value.
    public func get() throws -> Content {
        try decode(call(part.read))
    }

    /// Follows the value.
    public func values() -> Changes<Content> {
        Changes(watch: { try self.part.watch() }, decode: { try self.decode($0) })
    }

    /// The elements and fields that `get` leaves out, because they do not fit their type. Updates keep them.
    public func hidden() throws -> [Hidden] {
        try Reading.read(Content.self, from: JSON.parse(call(part.read))).hidden
    }

    /// Calls `change` once with the present value, and writes what it has changed. If it throws, nothing is written.
    ///
    /// What others write meanwhile stays. This device's other updates of the document wait, and one inside `change` fails with
    /// `busy`. Undo skips the update unless it is `undoable`.
    @discardableResult
    public func update<Result>(undoable: Bool = true, _ change: (inout Content) throws -> Result) throws -> Result {
        try withDraft(undoable: undoable) { draft, value, before in
            let result = try change(&value)
            let after = try JSON.encode(value)
            try call { try draft.commit(before: before, after: after) }
            return result
        }
    }

    /// Adds an element at the end of a list. Unlike an update, it does not read the list.
    public func append<Element>(_ element: Element, undoable: Bool = true) throws where Content == [Element] {
        let elements = try JSON.encode([element])
        try call { try part.append(elements: elements, undoable: undoable) }
    }

    /// Saves a form: writes what differs between `base`, which the form showed at first, and `edited`.
    ///
    /// What others have written since then stays. Returns the parts that both sides have changed.
    @discardableResult
    public func update(from base: Content, to edited: Content) throws -> [Overlap] {
        let base = try JSON.encode(base)
        let edited = try JSON.encode(edited)
        return try withDraft(undoable: true) { draft, _, before in
            try JSON.decode(call { try draft.commitForm(before: before, base: base, edited: edited) })
        }
    }

    /// Opens the text at a JSON pointer for a text box. The shape must declare it.
    public func field(_ path: String = "") throws -> Field {
        Field(raw: try call { try part.at(path: path).openField(unit: .utf16) })
    }

    /// Gives a draft, its value, and that value as the app would write it back.
    private func withDraft<Result>(undoable: Bool, _ body: (RawDraft, inout Content, String) throws -> Result) throws -> Result {
        let draft = try call { try part.begin(undoable: undoable) }
        // Other updates wait for this one. Abandoning does nothing after a commit, and fails only where `begin` has failed.
        defer { try? draft.abandon() }
        var value = try decode(call(draft.read))
        let before = try JSON.encode(value)
        return try body(draft, &value, before)
    }

    private func decode(_ text: String) throws -> Content {
        let (value, hidden) = try Reading.read(Content.self, from: JSON.parse(text))
        // A mistake in a struct would otherwise look like an empty array.
        if let first = hidden.first, isFirstWarning() {
            warn("values that do not fit the app's type are hidden; the first of \(hidden.count): \(first.reason)")
        }
        return value
    }

    private func isFirstWarning() -> Bool {
        lock.withLock {
            defer { hasWarned = true }
            return !hasWarned
        }
    }
}
