// Reads a value without the fields that do not fit their type.
//
// Only a class's serializer knows its defaults, and it uses one only for a key that it has not been offered. So a reading that fails
// is repeated without the field at fault. A collection hides its own elements, so no failure from inside one gets here.
package syncdaemon

import kotlinx.serialization.DeserializationStrategy
import kotlinx.serialization.json.Json
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.jsonObject

/** Reads the JSON that the library writes. The fields and elements that are left out are added to [hidden]. */
internal fun <T> DeserializationStrategy<T>.decode(text: String, hidden: MutableList<Hidden> = mutableListOf()): T {
    val fields = UnfitFields(Json.parseToJsonElement(text))
    while (true) {
        val elements = mutableListOf<Hidden>()
        try {
            val value = ValueDecoder(Place(fields.rest), elements).decodeSerializableValue(this)
            hidden += fields.hidden()
            hidden += elements
            return value
        } catch (misfit: Misfit) {
            fields.leaveOut(misfit)
        }
    }
}

/** The fields that have been taken out of a stored value, each under the keys that lead to it. */
private class UnfitFields(private val stored: JsonElement) {
    private val causes = linkedMapOf<List<String>, Misfit>()

    var rest = stored
        private set

    /** Takes out the innermost field around a misfit, or throws if there is none. */
    fun leaveOut(misfit: Misfit) {
        val keys = misfit.place.keys
        // A field that fails again without its value has no default. The record around it goes next, for the first reason.
        val cause = causes[keys] ?: misfit
        val field = keys.take(rest.along(keys).size)
        if (field.isEmpty()) throw SyncException.Invalid("the document does not fit the app's type: ${cause.message}", cause)
        // The field is listed as a whole, without what was left out inside it.
        causes.keys.removeAll { it.take(field.size) == field }
        causes[field] = cause
        rest = rest.without(field)
    }

    fun hidden() = causes.map { (field, cause) -> Hidden(stored.along(field).last(), cause.message.orEmpty()) }
}

/** The value under each of these keys in turn, up to a list or an absent key. */
private fun JsonElement.along(keys: List<String>): List<JsonElement> {
    val values = mutableListOf<JsonElement>()
    for (key in keys) {
        val parent = values.lastOrNull() ?: this
        values += (parent as? JsonObject)?.get(key) ?: break
    }
    return values
}

private fun JsonElement.without(keys: List<String>): JsonElement {
    val key = keys.first()
    if (keys.size == 1) return JsonObject(jsonObject - key)
    val inner = jsonObject.getValue(key).without(keys.drop(1))
    return JsonObject(jsonObject + (key to inner))
}
