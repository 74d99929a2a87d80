package syncdaemon

import kotlinx.serialization.json.JsonArray
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.JsonPrimitive

/** A stored value, and the way to it. */
internal class Place(val value: JsonElement, val parent: Place? = null, val key: String = "", val isKey: Boolean = false) {
    val keys: List<String> get() = if (parent == null) emptyList() else parent.keys + key

    val path: String get() = keys.joinToString("") { "/" + it.replace("~", "~0").replace("/", "~1") }

    fun expected(what: String): Nothing = throw Misfit(this, "expected $what, but found ${value.toString().take(60)}")

    fun entries(): Map<String, JsonElement> {
        val entries = value as? JsonObject ?: expected("an object")
        val tag = tagOf(entries) ?: return entries
        // With one dollar sign, this is a scalar. With more, it is a map that only looks like one.
        if (!tag.startsWith("$$")) expected("an object")
        return entries.mapKeys { tag.drop(1) }
    }

    /** The elements of a list, or the keys and values of a map in turn. */
    fun elements(isMap: Boolean): List<Place> = when {
        isMap -> entries().flatMap { (key, entry) -> listOf(Place(JsonPrimitive(key), this, key, true), Place(entry, this, key)) }
        value is JsonArray -> value.mapIndexed { index, element -> Place(element, this, index.toString()) }
        else -> expected("a list")
    }
}

/** The value at a place does not fit its type. A board can have hundreds of these in each reading, so they have no stack trace. */
internal class Misfit(val place: Place, reason: String, cause: Throwable? = null) :
    RuntimeException(if (place.parent == null) reason else "$reason at ${place.path}", cause, false, false)
