// The plain values that calls return.
import Foundation

/// Where the edits of a document are.
public struct Status: Codable, Hashable, Sendable {
    /// All edits are on this device's disk.
    public let isStored: Bool
    /// Some edits are on no daemon's disk yet.
    public let isUnsent: Bool
    /// The document has caught up with a connected daemon, and that has all its edits.
    public let isSynced: Bool
    /// The document has been deleted, and keeps its last content until it is closed.
    public let isDeleted: Bool
    /// The daemon wants an access token, or another one.
    public let needsToken: Bool
    /// Whether the user may write the document; `nil` until a daemon has said so.
    public let canWrite: Bool?
    /// Why the daemon does not take the edits, if it does not.
    public let refusal: String?
    /// Why edits are not being saved to disk, if they are not.
    public let storeFailure: String?
}

/// The state of a client's connection, and of all its documents together.
public struct ClientStatus: Codable, Hashable, Sendable {
    /// A connection to the daemon is open.
    public let isConnected: Bool
    /// Nothing is on its way in either direction.
    public let isSynced: Bool
    /// How many edits no daemon has yet.
    public let unsentEdits: Int
    /// Why there is no connection.
    public let error: String?
}

/// The reference to an attached file. Make it a property of your struct.
public struct Attachment: Codable, Hashable, Sendable {
    /// The SHA-256 of the file.
    public let hash: String
    /// Its size in bytes.
    public let size: Int
    /// Its media type, which the sender has chosen.
    public let type: String
    /// The npm package names the copy that it has uploaded.
    private let copy: String?

    private enum CodingKeys: CodingKey {
        case hash, size, type, copy
    }

    /// Reads a whole reference. With empty values for absent keys, any dictionary would pass for one.
    public init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        for key in [CodingKeys.hash, .size, .type] where !container.contains(key) {
            throw DecodingError.dataCorruptedError(forKey: key, in: container, debugDescription: "an attachment lacks a key")
        }
        hash = try container.decode(String.self, forKey: .hash)
        size = try container.decode(Int.self, forKey: .size)
        type = try container.decode(String.self, forKey: .type)
        copy = try container.decodeIfPresent(String.self, forKey: .copy)
    }

    /// Writes the reference as the npm package does.
    public func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(hash, forKey: .hash)
        try container.encode(size, forKey: .size)
        try container.encode(type, forKey: .type)
        // `encodeIfPresent` would write null, which this key must not be.
        if let copy { try container.encode(copy, forKey: .copy) }
    }
}

/// A deleted record.
public struct Trashed: Codable, Hashable, Identifiable, Sendable {
    /// Names this entry of the trash. It is not the record's own id.
    public let id: String
    /// The record, with the edits that have arrived since its deletion.
    public let value: AnyValue
    /// The JSON pointer of the list or key that it was deleted from, unless that is gone too.
    public let origin: String?
    /// When it was deleted, by the clock of the device that did so.
    public let deletedAt: Date
}

/// The last content of a document that somebody deleted while this device had unsent edits of it.
public struct DroppedCopy: Codable, Hashable, Sendable {
    /// Tells the copies of one name apart.
    public let id: String
    /// The name that the document had.
    public let name: String
    /// The content.
    public let value: AnyValue
    /// When the deletion arrived.
    public let droppedAt: Date
}

/// A part that both a form and somebody else have changed. A value is `nil` if there is no such part.
public struct Overlap: Codable, Hashable, Sendable {
    /// Its JSON pointer in the form's value.
    public let path: String
    /// What the form showed at first.
    public let base: AnyValue?
    /// What the form has saved.
    public let mine: AnyValue?
    /// What the document had just before that.
    public let theirs: AnyValue?
}

/// An element or a field that does not fit its type, such as a record of a later release.
public struct Hidden: Codable, Hashable, Sendable {
    /// The stored value.
    public let value: AnyValue
    /// Why it does not fit.
    public let reason: String
}
