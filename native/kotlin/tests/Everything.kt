// A type with a property of each kind, and a generator of its values.
package tests

import kotlinx.serialization.Contextual
import kotlinx.serialization.ExperimentalSerializationApi
import kotlinx.serialization.SerialName
import kotlinx.serialization.Serializable
import kotlinx.serialization.json.JsonClassDiscriminator
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonNull
import kotlinx.serialization.json.JsonPrimitive
import syncdaemon.Shape
import java.time.LocalDate
import java.util.UUID
import kotlin.random.Random
import kotlin.time.Instant

enum class Color { RED, BLUE }

@JvmInline
@Serializable
value class Email(val address: String)

@OptIn(ExperimentalSerializationApi::class)
@Serializable
@JsonClassDiscriminator("kind")
sealed interface Block {
    @Serializable
    @SerialName("note")
    data class Note(val body: String) : Block

    @Serializable
    @SerialName("poll")
    data class Poll(val options: List<String>) : Block

    @Serializable
    @SerialName("rule")
    data object Rule : Block
}

@Serializable
data class Node(@Contextual val id: UUID, val children: List<Node> = emptyList())

@Serializable
class Bytes(val content: ByteArray) {
    override fun equals(other: Any?) = other is Bytes && content.contentEquals(other.content)

    override fun hashCode() = content.contentHashCode()
}

@Serializable
data class Everything(
    val count: Long = 0,
    val unsigned: UInt = 0u,
    val ratio: Double = 0.0,
    val single: Float = 0f,
    val letter: Char = 'a',
    val data: Bytes? = null,
    @Contextual val day: LocalDate? = null,
    @Contextual val seen: java.time.Instant? = null,
    @SerialName("dueAt") val due: Instant? = null,
    val color: Color = Color.RED,
    val email: Email = Email(""),
    val point: Pair<Int, Double> = 0 to 0.0,
    val tags: Set<String> = emptySet(),
    val blocks: List<Block> = emptyList(),
    val byName: Map<String, String?> = emptyMap(),
    val byNumber: Map<Int, Map<Color, List<Int?>>> = emptyMap(),
    val tree: Node? = null,
    val extra: JsonElement = JsonNull,
)

val SHAPE = Shape().set("/tags").tag("/blocks/*", "kind")

private val STRINGS = listOf("", "a", "00", "NaN", "\$bytes", "\$\$bytes", "\$float", "a/b~", "\u0000", "\r\n", "🦊", "\ufeff")
private val DOUBLES = listOf(0.0, 2.0, 0.1, 1e19, Double.MIN_VALUE, Double.NaN, Double.POSITIVE_INFINITY, Double.NEGATIVE_INFINITY)
private val LONGS = listOf(0, -1, (1L shl 53) + 1, Long.MAX_VALUE, Long.MIN_VALUE)
private const val YEAR_9999 = 253_370_764_800_000

private fun <T> Random.few(make: () -> T) = List(nextInt(3)) { make() }

private fun <T> Random.maybe(value: T) = value.takeIf { nextBoolean() }

private fun Random.string() = STRINGS.random(this)

private fun Random.tree(depth: Int): Node = Node(UUID(nextLong(), nextLong()), List(nextInt(depth)) { tree(depth - 1) })

fun Random.everything() = Everything(
    count = LONGS.random(this),
    unsigned = nextInt().toUInt(),
    ratio = DOUBLES.random(this),
    single = DOUBLES.random(this).toFloat(),
    letter = "a\"é".random(this),
    data = maybe(Bytes(nextBytes(nextInt(3)))),
    day = maybe(LocalDate.of(nextInt(1, 9999), 2, 28)),
    seen = maybe(java.time.Instant.ofEpochMilli(nextLong(YEAR_9999))),
    due = maybe(Instant.fromEpochMilliseconds(nextLong(-YEAR_9999 / 5, YEAR_9999))),
    color = Color.entries.random(this),
    email = Email(string()),
    point = nextInt() to DOUBLES.random(this),
    tags = few { string() }.toSet(),
    blocks = few { listOf(Block.Note(string()), Block.Poll(few { string() }), Block.Rule).random(this) },
    byName = few { string() to maybe(string()) }.toMap(),
    byNumber = few { nextInt(-2, 2) to few { Color.entries.random(this) to few { maybe(nextInt()) } }.toMap() }.toMap(),
    tree = maybe(tree(3)),
    extra = JsonPrimitive(maybe(string())),
)
