import Foundation
internal import SyncDaemonFFI

/// One text of a document, for one text box. It stays with its text when the record moves.
///
/// The field has the text that the user sees, and all positions count UTF-16 units in that, as `NSRange` does. So a key lands where
/// the user has put it, whatever has arrived meanwhile. While the record is in the trash, edits fail with `notFound`.
public final class Field: Sendable {
    private let raw: RawField

    init(raw: RawField) {
        self.raw = raw
    }

    /// The text that the user sees. It changes only through this field's edits and `takeChanges`.
    public var text: String {
        get throws { try call(raw.text) }
    }

    /// Where the selection is. It moves with its characters.
    public var selection: Selection {
        get throws {
            let selection = try call(raw.selection)
            return Selection(anchor: Int(selection.anchor), head: Int(selection.head))
        }
    }

    /// Replaces a range of the shown text, and puts the caret after the new text.
    public func replace(_ range: NSRange, with text: String) throws {
        // A range at `NSNotFound` would overflow. It wraps around instead, and the library refuses it.
        let end = range.location &+ range.length
        try call { try raw.replace(start: Int64(range.location), end: Int64(end), text: text) }
    }

    /// Takes the whole string of a text box. The caret tells which of several equal letters was typed.
    public func setText(_ text: String, caret: Int) throws {
        try call { try raw.setText(text: text, caret: Int64(caret)) }
    }

    /// Tells the field where the user has put the selection.
    public func select(anchor: Int, head: Int) throws {
        try call { try raw.select(anchor: Int64(anchor), head: Int64(head)) }
    }

    /// Brings the shown text up to date, and returns the changes for the text box. Put it off while an input method composes.
    @discardableResult
    public func takeChanges() throws -> [TextChange] {
        try call(raw.takeChanges).map { TextChange(range: NSRange(Int($0.start)..<Int($0.end)), text: $0.text) }
    }

    /// Signals that there may be changes to take. Take them on the actor that handles the keys.
    public func changes() -> Changes<Void> {
        Changes(watch: { try self.raw.watch() }, decode: { _ in })
    }

    /// A position as a string that means the same place on every device, for presence.
    public func cursor(at position: Int) throws -> String {
        try call { try raw.cursor(position: Int64(position)) }
    }

    /// Where a cursor is in the shown text; `nil` if it belongs to another text, or to edits that have not arrived.
    public func position(of cursor: String) throws -> Int? {
        try call { try raw.position(cursor: cursor) }.map { Int($0) }
    }

    /// Ends the field and its streams.
    public func close() throws {
        try call(raw.release)
    }
}

/// A change that a text box has to make.
public struct TextChange: Hashable, Sendable {
    /// What to replace. It counts in the text as the changes before this one have left that.
    public let range: NSRange
    /// What to put there.
    public let text: String
}

/// The selection of a text box.
public struct Selection: Hashable, Sendable {
    /// The end at which the user has begun to select.
    public let anchor: Int
    /// The end that has the caret.
    public let head: Int
    /// The selection without its direction.
    public var range: NSRange { NSRange(min(anchor, head)..<max(anchor, head)) }
}
