package syncdaemon

import kotlinx.serialization.DeserializationStrategy
import kotlinx.serialization.builtins.ByteArraySerializer
import kotlinx.serialization.builtins.serializer
import kotlinx.serialization.descriptors.PolymorphicKind
import kotlinx.serialization.descriptors.SerialDescriptor
import kotlinx.serialization.descriptors.StructureKind
import kotlinx.serialization.encoding.AbstractDecoder
import kotlinx.serialization.encoding.CompositeDecoder
import kotlinx.serialization.json.Json
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonNull
import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.JsonPrimitive
import java.time.Instant
import kotlin.time.toKotlinInstant

/** Reads the value at a place. For a structure, it moves through [children], each of which has its index in the descriptor. */
internal class ValueDecoder(
    private var place: Place,
    private val hidden: MutableList<Hidden>,
    private val children: Iterator<IndexedValue<Place>> = emptyList<Nothing>().iterator(),
) : AbstractDecoder() {
    override val serializersModule get() = javaTypes

    private val literal get() = (place.value as? JsonPrimitive)?.takeUnless { it.isString }?.content

    override fun decodeNotNullMark() = place.value != JsonNull

    override fun decodeBoolean() = literal?.toBooleanStrictOrNull() ?: place.expected("a boolean")

    override fun decodeString() = place.value.stringOrNull ?: place.expected("a string")

    override fun decodeChar() = decodeString().singleOrNull() ?: place.expected("one character")

    override fun decodeByte() = decodeSigned(Byte.SIZE_BITS).toByte()

    override fun decodeShort() = decodeSigned(Short.SIZE_BITS).toShort()

    override fun decodeInt() = decodeSigned(Int.SIZE_BITS).toInt()

    override fun decodeLong(): Long {
        // Two spellings of a key, such as "1" and "01", must not become one entry.
        if (place.isKey) return place.key.toLongOrNull()?.takeIf { it.toString() == place.key } ?: place.expected("an integer")
        // JavaScript does not tell 2.0 from 2.
        return literal?.toLongOrNull() ?: literal?.toDoubleOrNull()?.let(::exactLong) ?: place.expected("an integer")
    }

    override fun decodeFloat() = decodeDouble().toFloat()

    override fun decodeDouble() = (literal ?: tagged("\$float"))?.toDoubleOrNull() ?: place.expected("a number")

    override fun decodeEnum(enumDescriptor: SerialDescriptor): Int {
        val index = enumDescriptor.getElementIndex(decodeString())
        return if (index >= 0) index else place.expected("a value of ${enumDescriptor.serialName}")
    }

    /** Reads what the npm package reads: an RFC 3339 time, a day, or milliseconds since 1970. */
    fun decodeTime(): Instant = try {
        val time = place.value.stringOrNull?.let(::parseTime) ?: Instant.ofEpochMilli(decodeMilliseconds())
        checkYear(time)
    } catch (_: RuntimeException) {
        place.expected("a time in the years 1 to 9999")
    }

    override fun <T> decodeSerializableValue(deserializer: DeserializationStrategy<T>): T = try {
        decodeByType(deserializer)
    } catch (error: RuntimeException) {
        // An `init` block or a serializer throws its own exception, which does not say what has to be left out.
        throw error as? Misfit ?: Misfit(place, error.message ?: error.toString(), error)
    }

    @Suppress("UNCHECKED_CAST")
    private fun <T> decodeByType(deserializer: DeserializationStrategy<T>): T = when (deserializer as Any) {
        ByteArraySerializer() -> (tagged("\$bytes") ?: place.expected("bytes")).hexToByteArray() as T
        kotlin.time.Instant.serializer() -> decodeTime().toKotlinInstant() as T
        JsonElement.serializer() -> place.value as T
        in JSON_TYPES -> Json.decodeFromString(deserializer, place.value.toString())
        in UNSIGNED_TYPES -> Json.decodeFromString(deserializer, decodeLong().toString())
        else -> if (deserializer.isCollection) deserializer.decodeFitting(place, hidden) else deserializer.deserialize(this)
    }

    /** The serializer of a sealed class reads two values: the name of the subclass, and its properties. */
    override fun beginStructure(descriptor: SerialDescriptor): CompositeDecoder {
        val children = when (descriptor.kind) {
            StructureKind.LIST, StructureKind.MAP -> place.elements(descriptor.kind == StructureKind.MAP).withIndex()
            is PolymorphicKind -> listOf(property(place.entries(), descriptor.discriminator), place).withIndex()
            else -> properties(descriptor)
        }
        return ValueDecoder(place, hidden, children.iterator())
    }

    override fun decodeElementIndex(descriptor: SerialDescriptor): Int {
        if (!children.hasNext()) return CompositeDecoder.DECODE_DONE
        val child = children.next()
        place = child.value
        return child.index
    }

    /** An absent key is skipped if its property has a default, and otherwise reads as null. */
    private fun properties(descriptor: SerialDescriptor): List<IndexedValue<Place>> {
        val entries = place.entries()
        return (0 until descriptor.elementsCount)
            .filter { descriptor.getElementName(it) in entries || !descriptor.isElementOptional(it) }
            .map { IndexedValue(it, property(entries, descriptor.getElementName(it))) }
    }

    private fun property(entries: Map<String, JsonElement>, key: String) = Place(entries[key] ?: JsonNull, place, key)

    private fun tagged(tag: String) = (place.value as? JsonObject)?.takeIf { tagOf(it) == tag }?.get(tag)?.stringOrNull

    private fun decodeMilliseconds() = decodeDouble().takeIf(Double::isFinite)?.toLong() ?: place.expected("a time")

    private fun decodeSigned(bits: Int): Long {
        val limit = 1L shl (bits - 1)
        return decodeLong().takeIf { it in -limit until limit } ?: place.expected("an integer of $bits bits")
    }

    /** `toLong` turns 2^63 into the largest `Long`, which as a double is 2^63 again. */
    private fun exactLong(number: Double) = number.toLong().takeIf { it.toDouble() == number && it != Long.MAX_VALUE }
}
