import Foundation

/// Any value that a document can hold. Use it for content whose type the app does not know.
public enum AnyValue: Hashable, Sendable {
    /// Swift's `nil`.
    case null
    /// A boolean.
    case bool(Bool)
    /// An integer.
    case int(Int64)
    /// A float, which may be infinite or not a number.
    case double(Double)
    /// A string or a text.
    case string(String)
    /// Bytes.
    case data(Data)
    /// A list or a set.
    case array([AnyValue])
    /// A map or a record.
    case dictionary([String: AnyValue])

    /// Converts a value as an update does.
    public init(encoding value: any Encodable) throws {
        let encoder = ValueEncoder(codingPath: [])
        do {
            try encoder.encode(value)
        } catch {
            throw SyncError(.invalid, "a document cannot hold the value: \(explanation(of: error))")
        }
        self = encoder.value
    }

    /// Converts to a type of the app as `get` does, for example to show a record in the trash.
    public func decode<Content: Decodable>(_ type: Content.Type) throws -> Content {
        try Reading.read(type, from: self).value
    }
}

/// This package's own coders take the value as it is, so this conformance serves others, such as `JSONEncoder`.
extension AnyValue: Codable {
    /// Reads the first case that fits.
    public init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        func read<Content: Decodable>(_ makeCase: (Content) -> AnyValue) -> AnyValue? {
            try? makeCase(container.decode(Content.self))
        }
        let scalar = container.decodeNil() ? .null : read(Self.bool) ?? read(Self.int) ?? read(Self.double) ?? read(Self.string)
        let known = scalar ?? read(Self.array) ?? read(Self.dictionary)
        self = try known ?? .data(container.decode(Data.self))
    }

    /// Writes the content of the case.
    public func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        switch self {
        case .null: try container.encodeNil()
        case .bool(let content): try container.encode(content)
        case .int(let content): try container.encode(content)
        case .double(let content): try container.encode(content)
        case .string(let content): try container.encode(content)
        case .data(let content): try container.encode(content)
        case .array(let content): try container.encode(content)
        case .dictionary(let content): try container.encode(content)
        }
    }
}
