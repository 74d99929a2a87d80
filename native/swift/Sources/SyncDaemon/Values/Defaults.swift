// What an absent key reads as. JavaScript leaves out a key that has its default.
import Foundation

/// A type that can be read from records which lack some of its keys, such as those of an earlier release.
///
/// Synthesized `Decodable` ignores the default of a property, so an absent key reads as `nil`, `false`, zero or empty. With this
/// protocol, it has the value that it has in `defaults`. Only `id` is never filled in, because records would then share one.
public protocol HasDefaults: Codable {
    /// The value from which absent keys are taken.
    static var defaults: Self { get }
}

extension AnyValue {
    /// What stands for an absent key that has no default. It is null for a type without an empty value, so only an optional fits.
    static func empty(_ type: Any.Type) -> AnyValue {
        if type == Bool.self { return .bool(false) }
        if type == String.self { return .string("") }
        if type == Data.self { return .data(Data()) }
        if type is any Numeric.Type { return .int(0) }
        if let collection = type as? any LenientCollection.Type { return collection.emptyValue }
        return .null
    }
}
