/// Reads the JSON that the library prints, which has no white space and escapes only ASCII characters.
///
/// Foundation's parsers do not keep the kind of a number: they give a large whole float as an integer or as a decimal.
struct JSONParser {
    private static let escapes = Dictionary(uniqueKeysWithValues: zip(#""\bfnrt"#.utf8, "\"\\\u{8}\u{c}\n\r\t".utf8))
    private static let delimiters = Array(",]}".utf8)
    private static let malformed = SyncError(.other, "a fault in sync-daemon: the library's JSON is malformed")

    private var rest: ArraySlice<UInt8>

    init(_ text: String) {
        rest = ArraySlice(text.utf8)
    }

    mutating func value() throws -> AnyValue {
        if skip("\"") { return .string(try string()) }
        if skip("[") { return try array() }
        if skip("{") { return try object() }
        return try word()
    }

    private mutating func array() throws -> AnyValue {
        var elements: [AnyValue] = []
        while !skip("]") {
            guard elements.isEmpty || skip(",") else { throw Self.malformed }
            elements.append(try value())
        }
        return .array(elements)
    }

    private mutating func object() throws -> AnyValue {
        var entries: [String: AnyValue] = [:]
        while !skip("}") {
            guard entries.isEmpty || skip(","), skip("\"") else { throw Self.malformed }
            let key = try string()
            guard skip(":") else { throw Self.malformed }
            entries[key] = try value()
        }
        return JSON.untagged(entries)
    }

    private mutating func string() throws -> String {
        var bytes: [UInt8] = []
        while !skip("\"") {
            guard let byte = skip("\\") ? escaped() : rest.popFirst() else { throw Self.malformed }
            bytes.append(byte)
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    private mutating func escaped() -> UInt8? {
        guard skip("u") else { return rest.popFirst().flatMap { Self.escapes[$0] } }
        return UInt8(take(4), radix: 16)
    }

    private mutating func word() throws -> AnyValue {
        let length = rest.prefix { !Self.delimiters.contains($0) }.count
        let word = take(length)
        if word == "null" { return .null }
        if let bool = Bool(word) { return .bool(bool) }
        if let int = Int64(word) { return .int(int) }
        if let double = Double(word) { return .double(double) }
        throw Self.malformed
    }

    private mutating func take(_ length: Int) -> String {
        defer { rest = rest.dropFirst(length) }
        return String(decoding: rest.prefix(length), as: UTF8.self)
    }

    private mutating func skip(_ symbol: UnicodeScalar) -> Bool {
        guard rest.first == UInt8(ascii: symbol) else { return false }
        rest.removeFirst()
        return true
    }
}
