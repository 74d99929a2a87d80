// The forms of the values that JSON lacks, which the encoder and the decoder share.
package syncdaemon

import kotlinx.serialization.KSerializer
import kotlinx.serialization.builtins.serializer
import kotlinx.serialization.descriptors.PrimitiveKind
import kotlinx.serialization.descriptors.PrimitiveSerialDescriptor
import kotlinx.serialization.descriptors.SerialDescriptor
import kotlinx.serialization.encoding.Decoder
import kotlinx.serialization.encoding.Encoder
import kotlinx.serialization.json.JsonArray
import kotlinx.serialization.json.JsonClassDiscriminator
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.JsonPrimitive
import kotlinx.serialization.modules.SerializersModule
import kotlinx.serialization.modules.contextual
import kotlinx.serialization.serializer
import java.time.Instant
import java.time.LocalDate
import java.time.OffsetDateTime
import java.time.ZoneOffset.UTC
import java.time.format.DateTimeFormatter
import java.util.UUID

private val HEX = Regex("[0-9a-f]*")
private val NON_FINITE = setOf("NaN", "Infinity", "-Infinity")
private val ISO_TIME = DateTimeFormatter.ofPattern("uuuu-MM-dd'T'HH:mm:ss.SSS'Z'").withZone(UTC)

/** These work only with the library's own `Json`, so they are handed to that. */
internal val JSON_TYPES = setOf(JsonElement.serializer(), JsonObject.serializer(), JsonArray.serializer(), JsonPrimitive.serializer())

/** Other formats than `Json` get the bits of these as signed numbers. */
internal val UNSIGNED_TYPES = setOf(UByte.serializer(), UShort.serializer(), UInt.serializer(), ULong.serializer())

/** The serializers of Java's types, for properties that are `@Contextual`. */
@PublishedApi
internal val javaTypes: SerializersModule = SerializersModule {
    contextual(Textual("syncdaemon.Instant", ::timeText) { it.decodeTime() })
    contextual(Textual("syncdaemon.LocalDate", ::dayText) { it.decodeTime().atOffset(UTC).toLocalDate() })
    contextual(Textual("syncdaemon.UUID", UUID::toString) { UUID.fromString(it.decodeString()) })
}

@PublishedApi
internal inline fun <reified T> serializerOf(): KSerializer<T> = javaTypes.serializer<T>()

private class Textual<T>(name: String, val write: (T) -> String, val read: (ValueDecoder) -> T) : KSerializer<T> {
    override val descriptor = PrimitiveSerialDescriptor(name, PrimitiveKind.STRING)

    override fun serialize(encoder: Encoder, value: T) = encoder.encodeString(write(value))

    override fun deserialize(decoder: Decoder) = read(decoder as ValueDecoder)
}

internal val JsonElement.stringOrNull: String? get() = (this as? JsonPrimitive)?.takeIf { it.isString }?.content

internal val SerialDescriptor.discriminator: String
    get() = annotations.filterIsInstance<JsonClassDiscriminator>().firstOrNull()?.discriminator ?: "type"

/** The key of an object such as `{"$bytes": "01ff"}`, however many dollar signs it has, or `null` for any other object. */
internal fun tagOf(entries: Map<String, JsonElement>): String? {
    val (key, value) = entries.entries.singleOrNull() ?: return null
    val content = value.stringOrNull
    if (content == null || !key.startsWith('$')) return null
    val isTag = when (key.trimStart('$')) {
        "bytes" -> content.length % 2 == 0 && HEX.matches(content)
        "float" -> content in NON_FINITE
        else -> false
    }
    return key.takeIf { isTag }
}

/** Writes what JavaScript's `toISOString` does. */
internal fun timeText(time: Instant): String = ISO_TIME.format(checkYear(time))

private fun dayText(day: LocalDate) = timeText(day.atStartOfDay().toInstant(UTC)).substringBefore('T')

internal fun parseTime(text: String): Instant {
    val isDay = text.length == "2030-01-31".length
    return OffsetDateTime.parse(if (isDay) "${text}T00:00Z" else text).toInstant()
}

/** Reading checks this too, because an update must be able to write back whatever it has read. */
internal fun checkYear(time: Instant): Instant {
    require(time.atOffset(UTC).year in 1..9999) { "expected a time in the years 1 to 9999, but found $time" }
    return time
}
