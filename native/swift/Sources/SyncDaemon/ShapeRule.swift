internal import SyncDaemonFFI

/// Says how some parts of a document merge. A shape is an array of rules, such as `[.text("/cards/*/notes")]`.
///
/// A pattern is a JSON pointer from the root, in which `*` stands for any key or index and `**` for any number of them.
public struct ShapeRule: Hashable, Sendable {
    let raw: RawRule

    private init(_ name: String, _ pattern: String, field: String = "") {
        raw = RawRule(name: name, pattern: pattern, field: field)
    }

    /// Makes strings texts, whose concurrent edits merge character by character.
    public static func text(_ pattern: String) -> ShapeRule { ShapeRule("text", pattern) }

    /// Makes integers counters, whose concurrent changes add up.
    public static func counter(_ pattern: String) -> ShapeRule { ShapeRule("counter", pattern) }

    /// Makes booleans flags, where switching on wins over a concurrent switching off.
    public static func flag(_ pattern: String) -> ShapeRule { ShapeRule("flag", pattern) }

    /// Makes collections sets, which have no order and each element once.
    public static func set(_ pattern: String) -> ShapeRule { ShapeRule("set", pattern) }

    /// Names the field that identifies the records of a list, if it is not `id`.
    public static func key(_ pattern: String, field: String) -> ShapeRule { ShapeRule("key", pattern, field: field) }

    /// Names the field that tells the variants of a union apart, so that two variants never mix.
    public static func tag(_ pattern: String, field: String) -> ShapeRule { ShapeRule("tag", pattern, field: field) }

    /// Writes values as a whole, so that concurrent writes never mix their fields.
    public static func atomic(_ pattern: String) -> ShapeRule { ShapeRule("atomic", pattern) }

    /// Limits moves and the trash to these records. Without this rule, all records with an id have them.
    public static func movable(_ pattern: String) -> ShapeRule { ShapeRule("movable", pattern) }

    /// Lets the texts and lists in entries of a dictionary count once if several devices start the entry with equal content.
    public static func template(_ pattern: String) -> ShapeRule { ShapeRule("template", pattern) }

    /// Like `counter`, but writing zero resets it, so that two devices which clear it subtract its number once.
    public static func resettable(_ pattern: String) -> ShapeRule { ShapeRule("resettable", pattern) }
}
