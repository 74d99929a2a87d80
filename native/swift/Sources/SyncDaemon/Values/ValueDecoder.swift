import Foundation

/// Turns an `AnyValue` into an app's value. `JSONDecoder` could neither leave out unfit elements nor fill in defaults.
struct ValueDecoder: Decoder, SingleValueDecodingContainer {
    let value: AnyValue
    let codingPath: [any CodingKey]
    let reading: Reading
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(KeyedReader(owner: self, entries: try entries()))
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer { UnkeyedReader(owner: self, elements: try elements()) }

    func singleValueContainer() -> any SingleValueDecodingContainer { self }

    func decodeNil() -> Bool { value == .null }

    func decode<Content: Decodable>(_ type: Content.Type) throws -> Content {
        if let read = Self.scalarReaders[ObjectIdentifier(type)] { return try unwrapped(read(value)) }
        if let integer = type as? any BinaryInteger.Type { return try unwrapped(value.integer(integer)) }
        if let collection = type as? any LenientCollection.Type { return try unwrapped(collection.init(fitting: self)) }
        if let record = type as? any HasDefaults.Type, case .dictionary(let entries) = value {
            let filled = entries.merging(try reading.defaults(of: record)) { stored, _ in stored }
            return try ValueDecoder(value: .dictionary(filled), codingPath: codingPath, reading: reading).initialize(type)
        }
        return try initialize(type)
    }

    /// An app's initializer may throw an error that lacks its place, by which the field to leave out is found.
    private func initialize<Content: Decodable>(_ type: Content.Type) throws -> Content {
        do {
            return try Content(from: self)
        } catch {
            if let place = context(of: error)?.codingPath, place.count >= codingPath.count { throw error }
            let reason = explanation(of: error)
            throw DecodingError.dataCorrupted(.init(codingPath: codingPath, debugDescription: reason, underlyingError: error))
        }
    }

    func elements() throws -> [AnyValue] {
        guard case .array(let elements) = value else { throw expected([AnyValue].self) }
        return elements
    }

    func entries() throws -> [String: AnyValue] {
        guard case .dictionary(let entries) = value else { throw expected([String: AnyValue].self) }
        return entries
    }

    func child(_ value: AnyValue, at key: any CodingKey) -> ValueDecoder {
        ValueDecoder(value: value, codingPath: codingPath + [key], reading: reading)
    }

    private static let scalarReaders: [ObjectIdentifier: @Sendable (AnyValue) -> Any?] = [
        ObjectIdentifier(AnyValue.self): { $0 },
        ObjectIdentifier(String.self): { $0.text },
        ObjectIdentifier(Bool.self): { if case .bool(let bool) = $0 { bool } else { nil } },
        ObjectIdentifier(Data.self): { if case .data(let data) = $0 { data } else { nil } },
        ObjectIdentifier(Double.self): { $0.number },
        ObjectIdentifier(Float.self): { $0.number.map { Float($0) } },
        ObjectIdentifier(Decimal.self): { Decimal.read($0) },
        ObjectIdentifier(Date.self): { $0.text.flatMap(Timestamp.date(text:)) ?? $0.number.flatMap(Timestamp.date(milliseconds:)) },
        ObjectIdentifier(UUID.self): { $0.text.flatMap(UUID.init(uuidString:)) },
        ObjectIdentifier(URL.self): { $0.text.flatMap(URL.init(string:)) },
    ]

    private func unwrapped<Content>(_ read: Any?) throws -> Content {
        guard let read, let content = read as? Content else { throw expected(Content.self) }
        return content
    }

    private func expected(_ type: Any.Type) -> DecodingError {
        let reason = "expected \(type), but found \(JSON.text(of: value).prefix(40))"
        let context = DecodingError.Context(codingPath: codingPath, debugDescription: reason)
        return value == .null ? .valueNotFound(type, context) : .typeMismatch(type, context)
    }
}

// JavaScript does not tell 2.0 from 2, so each kind of number reads as the other.
extension AnyValue {
    fileprivate var text: String? {
        if case .string(let string) = self { string } else { nil }
    }

    fileprivate var number: Double? {
        switch self {
        case .double(let double): double
        case .int(let int): Double(int)
        default: nil
        }
    }

    fileprivate func integer<Integer: BinaryInteger>(_ type: Integer.Type) -> Any? {
        switch self {
        case .int(let int): Integer(exactly: int)
        // A larger number could not be written back, which would make every update of its part fail.
        case .double(let double): Int64(exactly: double).flatMap { Integer(exactly: $0) }
        default: nil
        }
    }
}

private struct KeyedReader<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let owner: ValueDecoder
    let entries: [String: AnyValue]
    var codingPath: [any CodingKey] { owner.codingPath }
    var allKeys: [Key] { entries.keys.compactMap(Key.init(stringValue:)) }

    /// An absent key reads as null.
    private func entry(_ key: any CodingKey) -> ValueDecoder { owner.child(entries[key.stringValue] ?? .null, at: key) }

    func contains(_ key: Key) -> Bool { entries[key.stringValue] != nil }
    func decodeNil(forKey key: Key) -> Bool { entry(key).decodeNil() }
    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer { try entry(key).unkeyedContainer() }
    func superDecoder() -> any Decoder { entry(PathKey.super) }
    func superDecoder(forKey key: Key) -> any Decoder { entry(key) }

    func decode<Content: Decodable>(_ type: Content.Type, forKey key: Key) throws -> Content {
        // Records must not come to share an empty id.
        let value = entries[key.stringValue] ?? (key.stringValue == "id" ? .null : .empty(type))
        return try owner.child(value, at: key).decode(type)
    }

    func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type, forKey key: Key) throws -> KeyedDecodingContainer<Nested> {
        try entry(key).container(keyedBy: type)
    }
}

private struct UnkeyedReader: UnkeyedDecodingContainer {
    let owner: ValueDecoder
    let elements: [AnyValue]
    var currentIndex = 0
    var codingPath: [any CodingKey] { owner.codingPath }
    var count: Int? { elements.count }
    var isAtEnd: Bool { currentIndex == elements.count }

    /// It moves on only after a success, so that a type can try another reading of the same element.
    private mutating func next<Result>(_ read: (ValueDecoder) throws -> Result) throws -> Result {
        guard !isAtEnd else { throw DecodingError.dataCorruptedError(in: self, debugDescription: "the list is too short") }
        let result = try read(owner.child(elements[currentIndex], at: PathKey(intValue: currentIndex)))
        currentIndex += 1
        return result
    }

    mutating func decodeNil() -> Bool {
        let isNull = !isAtEnd && elements[currentIndex] == .null
        if isNull { currentIndex += 1 }
        return isNull
    }

    mutating func decode<Content: Decodable>(_ type: Content.Type) throws -> Content { try next { try $0.decode(type) } }
    mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer { try next { try $0.unkeyedContainer() } }
    mutating func superDecoder() throws -> any Decoder { try next { $0 } }

    mutating func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type) throws -> KeyedDecodingContainer<Nested> {
        try next { try $0.container(keyedBy: type) }
    }
}
