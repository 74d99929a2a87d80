import Foundation

/// Why a call has failed. Such a call has written nothing. A cancelled wait throws `CancellationError` instead.
public struct SyncError: LocalizedError, CustomStringConvertible, Hashable, Sendable {
    /// What an app can do about an error.
    public enum Kind: String, Sendable {
        /// An argument, a value or the shape is wrong.
        case invalid
        /// The record, key or attachment is not there.
        case notFound
        /// The document has been deleted.
        case deleted
        /// The document exists already.
        case exists
        /// Something else is using the directory or the document, or the call would lose edits.
        case busy
        /// The daemon does not take the edits. They stay on this device.
        case refused
        /// A file cannot be read or written.
        case storage
        /// The client, the document or the field has been closed.
        case closed
        /// None of the above, such as a fault of this library.
        case other
    }

    /// The kind of this error.
    public let kind: Kind
    /// The cause, in English.
    public let description: String
    /// The same as `description`.
    public var errorDescription: String? { description }

    init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }
}
