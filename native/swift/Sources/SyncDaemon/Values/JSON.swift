import Foundation

/// The form in which values cross to the library.
///
/// What JSON lacks is an object with one key, its tag: `{"$bytes": "01ff"}` or `{"$float": "NaN"}`. A dictionary that looks like
/// such an object gets one more dollar sign.
enum JSON {
    static func encode(_ value: any Encodable) throws -> String {
        try text(of: AnyValue(encoding: value))
    }

    static func decode<Content: Decodable>(_ text: String) throws -> Content {
        try parse(text).decode(Content.self)
    }

    static func parse(_ text: String) throws -> AnyValue {
        var parser = JSONParser(text)
        return try parser.value()
    }

    /// What an object stands for.
    static func untagged(_ entries: [String: AnyValue]) -> AnyValue {
        guard let tag = Tag(entries) else { return .dictionary(entries) }
        return tag.key.hasPrefix("$$") ? .dictionary([String(tag.key.dropFirst()): .string(tag.content)]) : tag.scalar
    }

    /// Foundation would print 2.0 as `2`, which the document would store as an integer.
    static func text(of value: AnyValue) -> String {
        switch value {
        case .null: return "null"
        case .bool(let bool): return String(bool)
        case .int(let int): return String(int)
        case .double(let double) where double.isFinite: return String(double)
        case .double(let double): return object("$float", double.isNaN ? "NaN" : double > 0 ? "Infinity" : "-Infinity")
        case .string(let string): return quoted(string)
        case .data(let data): return object("$bytes", hex(data))
        case .array(let elements): return "[\(elements.map(text).joined(separator: ","))]"
        case .dictionary(let entries):
            if let tag = Tag(entries) { return object("$" + tag.key, tag.content) }
            // Equal values must have equal texts, by which sets are sorted and the library sees that nothing has changed.
            let members = entries.sorted { $0.key < $1.key }.map { "\(quoted($0.key)):\(text(of: $0.value))" }
            return "{\(members.joined(separator: ","))}"
        }
    }

    private static func object(_ key: String, _ content: String) -> String {
        "{\(quoted(key)):\(quoted(content))}"
    }

    private static func quoted(_ string: String) -> String {
        func needsEscape(_ byte: UInt8) -> Bool { byte < 0x20 || byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") }
        guard string.utf8.contains(where: needsEscape) else { return "\"\(string)\"" }
        let escaped = string.utf8.flatMap { needsEscape($0) ? Array("\\u00\(hex([$0]))".utf8) : [$0] }
        return "\"\(String(decoding: escaped, as: UTF8.self))\""
    }
}

/// A dictionary that looks like a tagged scalar, however many dollar signs its one key has.
private struct Tag {
    let key: String
    let content: String
    let scalar: AnyValue

    private static let nonFinite: [String: Double] = ["NaN": .nan, "Infinity": .infinity, "-Infinity": -.infinity]

    init?(_ entries: [String: AnyValue]) {
        guard entries.count == 1, case (let key, .string(let content))? = entries.first, key.hasPrefix("$") else { return nil }
        let name = key.drop { $0 == "$" }
        if name == "bytes", let data = unhex(content) {
            scalar = .data(data)
        } else if name == "float", let double = Tag.nonFinite[content] {
            scalar = .double(double)
        } else {
            return nil
        }
        self.key = key
        self.content = content
    }
}

private let hexDigits = Array("0123456789abcdef".utf8)

private func hex(_ bytes: some Sequence<UInt8>) -> String {
    var digits: [UInt8] = []
    for byte in bytes {
        digits.append(hexDigits[Int(byte >> 4)])
        digits.append(hexDigits[Int(byte & 15)])
    }
    return String(decoding: digits, as: UTF8.self)
}

private func unhex(_ text: String) -> Data? {
    let halves = text.utf8.compactMap(hexDigits.firstIndex)
    guard halves.count == text.utf8.count, halves.count.isMultiple(of: 2) else { return nil }
    return Data(stride(from: 0, to: halves.count, by: 2).map { UInt8(halves[$0] << 4 | halves[$0 + 1]) })
}
