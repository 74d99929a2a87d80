package syncdaemon

import syncdaemon.ffi.RawRule

/**
 * Says how the parts of a document merge. Each method returns a shape with one more rule.
 *
 * A pattern is a JSON pointer from the root, in which `*` stands for any key or index and `**` for any number of them.
 */
public class Shape private constructor(internal val rules: List<RawRule>) {
    /** A shape without rules. */
    public constructor() : this(emptyList())

    /** Makes strings texts, whose concurrent edits merge character by character. */
    public fun text(pattern: String): Shape = with("text", pattern)

    /** Makes integers counters, whose concurrent changes add up. */
    public fun counter(pattern: String): Shape = with("counter", pattern)

    /** Makes booleans flags, where switching on wins over a concurrent switching off. */
    public fun flag(pattern: String): Shape = with("flag", pattern)

    /** Makes collections sets, which have no order and each element once. */
    public fun set(pattern: String): Shape = with("set", pattern)

    /** Names the field that identifies the records of a list, if it is not `id`. */
    public fun key(pattern: String, field: String): Shape = with("key", pattern, field)

    /** Names the discriminator of a sealed class, so that two of its subclasses never mix. */
    public fun tag(pattern: String, field: String = "type"): Shape = with("tag", pattern, field)

    /** Writes values as a whole, so that concurrent writes never mix their fields. */
    public fun atomic(pattern: String): Shape = with("atomic", pattern)

    /** Limits moves and the trash to these records. Without this rule, all records with an id have them. */
    public fun movable(pattern: String): Shape = with("movable", pattern)

    /** Lets the texts and lists in entries of a map count once if several devices start the entry with equal content. */
    public fun template(pattern: String): Shape = with("template", pattern)

    /** Like [counter], but writing zero resets it, so that two devices which clear it subtract its number once. */
    public fun resettable(pattern: String): Shape = with("resettable", pattern)

    private fun with(name: String, pattern: String, field: String = "") = Shape(rules + RawRule(name, pattern, field))
}
