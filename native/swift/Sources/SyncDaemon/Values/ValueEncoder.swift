import Foundation

/// Turns an app's value into an `AnyValue`. `JSONEncoder` would leave out `nil`, and could not sort sets or escape tags.
///
/// Each nested value has an encoder of its own, because a type may fill its containers in any order.
final class ValueEncoder: Encoder, SingleValueEncodingContainer {
    /// The depth that a document allows. The limit also stops an object that contains itself.
    private static let maxDepth = 100

    let codingPath: [any CodingKey]
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    private var single: AnyValue?
    private var entries: [String: ValueEncoder] = [:]
    fileprivate var elements: [ValueEncoder]?

    init(codingPath: [any CodingKey]) {
        self.codingPath = codingPath
    }

    var value: AnyValue {
        single ?? elements.map { .array($0.map(\.value)) } ?? .dictionary(entries.mapValues(\.value))
    }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
        KeyedEncodingContainer(KeyedWriter(owner: self))
    }

    func unkeyedContainer() -> any UnkeyedEncodingContainer {
        elements = elements ?? []
        return UnkeyedWriter(owner: self)
    }

    func singleValueContainer() -> any SingleValueEncodingContainer { self }

    func encodeNil() { single = .null }

    func encode<Content: Encodable>(_ content: Content) throws {
        guard codingPath.count <= Self.maxDepth else { throw misfit(content, "it contains itself, or is nested too deeply") }
        if let scalar = try scalar(content) {
            single = scalar
        } else if let collection = content as? any UnorderedCollection {
            try collection.write(to: self)
        } else {
            try content.encode(to: self)
        }
    }

    /// This compares types, because a cast would also unwrap optionals and convert bridged numbers.
    private func scalar<Content>(_ content: Content) throws -> AnyValue? {
        func exactly<Scalar>(_ type: Scalar.Type) -> Scalar? { Content.self == type ? content as? Scalar : nil }
        if let string = exactly(String.self) { return .string(string) }
        if let bool = exactly(Bool.self) { return .bool(bool) }
        if let double = exactly(Double.self) { return .double(double) }
        if let float = exactly(Float.self) { return .double(Double(digitsOf: float)) }
        if let decimal = exactly(Decimal.self) { return .string(decimal.description) }
        if let data = exactly(Data.self) { return .data(data) }
        if let date = exactly(Date.self) { return .string(try Timestamp.text(of: date)) }
        if let uuid = exactly(UUID.self) { return .string(uuid.uuidString.lowercased()) }
        if let url = exactly(URL.self) { return .string(url.absoluteString) }
        if let value = exactly(AnyValue.self) { return value }
        guard Content.self is any BinaryInteger.Type, let integer = content as? any BinaryInteger else { return nil }
        guard let int = Int64(exactly: integer) else { throw misfit(content, "\(integer) does not fit into an Int64") }
        return .int(int)
    }

    fileprivate func misfit(_ content: Any, _ reason: String) -> EncodingError {
        .invalidValue(content, EncodingError.Context(codingPath: codingPath, debugDescription: reason))
    }

    fileprivate func entry(_ key: any CodingKey) -> ValueEncoder {
        let child = entries[key.stringValue] ?? ValueEncoder(codingPath: codingPath + [key])
        entries[key.stringValue] = child
        return child
    }

    fileprivate func nextElement() -> ValueEncoder {
        let child = ValueEncoder(codingPath: codingPath + [PathKey(intValue: elements?.count ?? 0)])
        elements?.append(child)
        return child
    }
}

private struct KeyedWriter<Key: CodingKey>: KeyedEncodingContainerProtocol {
    let owner: ValueEncoder
    var codingPath: [any CodingKey] { owner.codingPath }

    func encodeNil(forKey key: Key) { owner.entry(key).encodeNil() }
    func encode<Content: Encodable>(_ content: Content, forKey key: Key) throws { try owner.entry(key).encode(content) }
    func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer { owner.entry(key).unkeyedContainer() }
    func superEncoder() -> any Encoder { owner.entry(PathKey.super) }
    func superEncoder(forKey key: Key) -> any Encoder { owner.entry(key) }

    func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type, forKey key: Key) -> KeyedEncodingContainer<Nested> {
        owner.entry(key).container(keyedBy: type)
    }
}

// Synthesized code calls these for an optional. They write null, as the other languages do. Each needs its own overload, because
// Swift would prefer its default, which leaves the key out, to the generic one.
extension KeyedWriter {
    func encodeIfPresent<Content: Encodable>(_ content: Content?, forKey key: Key) throws { try encode(content, forKey: key) }
    func encodeIfPresent(_ content: Bool?, forKey key: Key) throws { try encode(content, forKey: key) }
    func encodeIfPresent(_ content: String?, forKey key: Key) throws { try encode(content, forKey: key) }
    func encodeIfPresent(_ content: Double?, forKey key: Key) throws { try encode(content, forKey: key) }
    func encodeIfPresent(_ content: Float?, forKey key: Key) throws { try encode(content, forKey: key) }
    func encodeIfPresent(_ content: Int?, forKey key: Key) throws { try encode(content, forKey: key) }
    func encodeIfPresent(_ content: Int8?, forKey key: Key) throws { try encode(content, forKey: key) }
    func encodeIfPresent(_ content: Int16?, forKey key: Key) throws { try encode(content, forKey: key) }
    func encodeIfPresent(_ content: Int32?, forKey key: Key) throws { try encode(content, forKey: key) }
    func encodeIfPresent(_ content: Int64?, forKey key: Key) throws { try encode(content, forKey: key) }
    func encodeIfPresent(_ content: UInt?, forKey key: Key) throws { try encode(content, forKey: key) }
    func encodeIfPresent(_ content: UInt8?, forKey key: Key) throws { try encode(content, forKey: key) }
    func encodeIfPresent(_ content: UInt16?, forKey key: Key) throws { try encode(content, forKey: key) }
    func encodeIfPresent(_ content: UInt32?, forKey key: Key) throws { try encode(content, forKey: key) }
    func encodeIfPresent(_ content: UInt64?, forKey key: Key) throws { try encode(content, forKey: key) }
}

private struct UnkeyedWriter: UnkeyedEncodingContainer {
    let owner: ValueEncoder
    var codingPath: [any CodingKey] { owner.codingPath }
    var count: Int { owner.elements?.count ?? 0 }

    func encodeNil() { owner.nextElement().encodeNil() }
    func encode<Content: Encodable>(_ content: Content) throws { try owner.nextElement().encode(content) }
    func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer { owner.nextElement().unkeyedContainer() }
    func superEncoder() -> any Encoder { owner.nextElement() }

    func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type) -> KeyedEncodingContainer<Nested> {
        owner.nextElement().container(keyedBy: type)
    }
}

/// Its order differs between runs, but all devices must write the same initial content.
private protocol UnorderedCollection {
    func write(to encoder: ValueEncoder) throws
}

extension Set: UnorderedCollection where Element: Encodable {
    fileprivate func write(to encoder: ValueEncoder) throws {
        try encode(to: encoder)
        let members = encoder.elements?.map { (text: JSON.text(of: $0.value), encoder: $0) }
        encoder.elements = members?.sorted { $0.text.utf8.lexicographicallyPrecedes($1.text.utf8) }.map(\.encoder)
    }
}

// Swift itself would write a dictionary whose keys are UUIDs or enums as an array of keys and values, which cannot merge.
extension Dictionary: UnorderedCollection where Key: Encodable, Value: Encodable {
    fileprivate func write(to encoder: ValueEncoder) throws {
        for (key, value) in self {
            switch try AnyValue(encoding: key) {
            case .string(let name): try encoder.entry(PathKey(stringValue: name)).encode(value)
            case .int(let number): try encoder.entry(PathKey(stringValue: String(number))).encode(value)
            default: throw encoder.misfit(key, "the keys of a dictionary must be written as strings or integers")
            }
        }
    }
}
