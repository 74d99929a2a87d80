// Reads a collection without the elements that do not fit their type.
//
// The serializer of a collection cannot skip an element that it has begun to read. So the elements are decoded first, each of them
// once, and the serializer then gets only those that fit.
package syncdaemon

import kotlinx.serialization.DeserializationStrategy
import kotlinx.serialization.descriptors.SerialDescriptor
import kotlinx.serialization.descriptors.StructureKind
import kotlinx.serialization.encoding.AbstractDecoder
import kotlinx.serialization.encoding.CompositeDecoder

private val COLLECTIONS = setOf("kotlin.Array") +
    listOf("ArrayList", "HashSet", "LinkedHashSet", "HashMap", "LinkedHashMap").map { "kotlin.collections.$it" }

internal val DeserializationStrategy<*>.isCollection get() = descriptor.serialName in COLLECTIONS

internal fun <T> DeserializationStrategy<T>.decodeFitting(place: Place, hidden: MutableList<Hidden>): T {
    val isMap = descriptor.kind == StructureKind.MAP
    val types = elementTypes(count = if (isMap) 2 else 1)
    val fitting = mutableListOf<Any?>()
    // An entry is an element of a list, or a key of a map with its value.
    for (entry in place.elements(isMap).chunked(types.size)) {
        val hiddenBefore = hidden.size
        try {
            fitting.addAll(entry.zip(types) { part, type -> ValueDecoder(part, hidden).decodeSerializableValue(type) })
        } catch (misfit: Misfit) {
            // The entry is listed as a whole, without what was left out inside it.
            hidden.subList(hiddenBefore, hidden.size).clear()
            hidden += Hidden(entry.last().value, misfit.message.orEmpty())
        }
    }
    return deserialize(Supplier(fitting.size) { index, _ -> fitting[index] })
}

/** A serializer reveals those of its elements only by asking for them, so this begins a reading and breaks it off. */
private fun DeserializationStrategy<*>.elementTypes(count: Int): List<DeserializationStrategy<*>> {
    val types = mutableListOf<DeserializationStrategy<*>>()
    val probe = Supplier(count) { _, type ->
        types += type
        if (types.size == count) throw BreakOff()
    }
    try {
        deserialize(probe)
    } catch (_: BreakOff) {
        return types
    }
    error("the serializer of ${descriptor.serialName} reads no elements")
}

private class BreakOff : Throwable(null, null, false, false)

/** Answers the serializer of a collection with [size] values that come from [supply]. */
private class Supplier(private val size: Int, private val supply: (Int, DeserializationStrategy<*>) -> Any?) : AbstractDecoder() {
    override val serializersModule get() = javaTypes
    private var next = 0

    override fun decodeElementIndex(descriptor: SerialDescriptor) = if (next < size) next++ else CompositeDecoder.DECODE_DONE

    @Suppress("UNCHECKED_CAST")
    override fun <T> decodeSerializableElement(
        descriptor: SerialDescriptor,
        index: Int,
        deserializer: DeserializationStrategy<T>,
        previousValue: T?,
    ): T = supply(index, deserializer) as T
}
