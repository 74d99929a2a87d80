package syncdaemon

import kotlinx.serialization.SerializationStrategy
import kotlinx.serialization.builtins.ByteArraySerializer
import kotlinx.serialization.builtins.serializer
import kotlinx.serialization.descriptors.PolymorphicKind
import kotlinx.serialization.descriptors.SerialDescriptor
import kotlinx.serialization.descriptors.StructureKind
import kotlinx.serialization.encoding.AbstractEncoder
import kotlinx.serialization.json.Json
import kotlinx.serialization.json.JsonArray
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonNull
import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.JsonPrimitive
import kotlinx.serialization.json.longOrNull
import kotlin.time.Instant
import kotlin.time.toJavaInstant

/** Writes the JSON that the library reads, with all defaults and nulls. */
internal fun <T> SerializationStrategy<T>.encode(value: T): String = try {
    val root = ValueEncoder(parent = null)
    root.encodeSerializableValue(this, value)
    root.values.single().toString()
} catch (error: RuntimeException) {
    throw SyncException.Invalid("the value cannot be written: ${error.message}", error)
} catch (_: StackOverflowError) {
    throw SyncException.Invalid("the value contains itself, or is nested too deeply")
}

/** Collects the values of one structure, and gives that to its parent at the end. */
private class ValueEncoder(private val parent: ValueEncoder?) : AbstractEncoder() {
    override val serializersModule get() = javaTypes
    val values = mutableListOf<JsonElement>()
    private val indices = mutableListOf<Int>()

    override fun encodeElement(descriptor: SerialDescriptor, index: Int) = indices.add(index)

    override fun encodeNull() = put(JsonNull)

    override fun encodeEnum(enumDescriptor: SerialDescriptor, index: Int) = encodeString(enumDescriptor.getElementName(index))

    override fun encodeValue(value: Any) = when (value) {
        is Boolean -> put(JsonPrimitive(value))
        is Number -> if (value.toDouble().isFinite()) put(JsonPrimitive(value)) else putTag("\$float", value.toString())
        else -> put(JsonPrimitive(value.toString()))
    }

    override fun <T> encodeSerializableValue(serializer: SerializationStrategy<T>, value: T) {
        when (serializer as Any) {
            ByteArraySerializer() -> putTag("\$bytes", (value as ByteArray).toHexString())
            Instant.serializer() -> encodeString(timeText((value as Instant).toJavaInstant()))
            in JSON_TYPES -> put(value as JsonElement)
            in UNSIGNED_TYPES -> put(Json.encodeToJsonElement(serializer, value))
            else -> serializer.serialize(this, value)
        }
    }

    override fun beginStructure(descriptor: SerialDescriptor) = ValueEncoder(parent = this)

    override fun endStructure(descriptor: SerialDescriptor) {
        // Equal sets can differ in their order, and all devices must write the same initial content.
        if (descriptor.serialName.endsWith("HashSet") && descriptor.kind == StructureKind.LIST) sortValues()
        val structure = when (descriptor.kind) {
            StructureKind.LIST -> JsonArray(values)
            StructureKind.MAP -> escaped(values.chunked(2).associateTo(sortedMapOf()) { (key, value) -> keyText(key) to value })
            is PolymorphicKind -> variant(descriptor.discriminator)
            else -> escaped(indices.map(descriptor::getElementName).zip(values).toMap())
        }
        checkNotNull(parent).put(structure)
    }

    private fun put(value: JsonElement) {
        values += value
    }

    private fun putTag(tag: String, content: String) = put(JsonObject(mapOf(tag to JsonPrimitive(content))))

    private fun sortValues() {
        val texts = values.associateWith(JsonElement::toString)
        values.sortBy(texts::getValue)
    }

    private fun keyText(key: JsonElement): String {
        val text = key.stringOrNull ?: (key as? JsonPrimitive)?.takeIf { it.content == it.longOrNull?.toString() }?.content
        return requireNotNull(text) { "the key of a map must be a string, an enum or an integer, but is $key" }
    }

    /** The serializer of a sealed class writes two values: the name of the subclass, and its properties. */
    private fun variant(discriminator: String): JsonObject {
        val (name, properties) = values
        require(properties is JsonObject) { "the subclass $name must be a class or an object" }
        require(discriminator !in properties) { "the subclass $name has a property with the discriminator's name, $discriminator" }
        return JsonObject(mapOf(discriminator to name) + properties)
    }

    private fun escaped(entries: Map<String, JsonElement>) =
        JsonObject(if (tagOf(entries) == null) entries else entries.mapKeys { "$" + it.key })
}
