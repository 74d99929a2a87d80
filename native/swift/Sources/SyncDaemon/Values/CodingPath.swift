// Names the place at which a conversion has failed.

/// A key of a dictionary, or a position in an array.
struct PathKey: CodingKey {
    static let `super` = PathKey(stringValue: "super")

    let stringValue: String
    var intValue: Int? { Int(stringValue) }

    init(stringValue: String) {
        self.stringValue = stringValue
    }

    init(intValue: Int) {
        stringValue = String(intValue)
    }
}

/// Swift's own description of a coding error is a dump of its fields.
func explanation(of error: any Error) -> String {
    if case EncodingError.invalidValue(_, let context) = error { return located(context.debugDescription, context.codingPath) }
    guard let context = context(of: error) else { return String(describing: error) }
    return located(context.debugDescription, context.codingPath)
}

/// The reason and the place of a `DecodingError`.
func context(of error: any Error) -> DecodingError.Context? {
    switch error {
    case DecodingError.dataCorrupted(let context), DecodingError.keyNotFound(_, let context),
        DecodingError.typeMismatch(_, let context), DecodingError.valueNotFound(_, let context):
        context
    default:
        nil
    }
}

private func located(_ reason: String, _ path: [any CodingKey]) -> String {
    path.isEmpty ? reason : "\(reason) at /\(path.map(\.stringValue).joined(separator: "/"))"
}
