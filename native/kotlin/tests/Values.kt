// How Kotlin's types are written and read.
package tests

import kotlinx.serialization.ExperimentalSerializationApi
import kotlinx.serialization.KSerializer
import kotlinx.serialization.Serializable
import kotlinx.serialization.builtins.ListSerializer
import kotlinx.serialization.builtins.serializer
import kotlinx.serialization.encoding.Decoder
import kotlinx.serialization.json.Json
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonNames
import kotlinx.serialization.json.jsonObject
import syncdaemon.Client
import syncdaemon.Hidden
import syncdaemon.Part
import syncdaemon.Shape
import syncdaemon.SyncException
import java.time.LocalDate
import java.util.UUID
import java.util.logging.Filter
import kotlin.random.Random
import kotlin.test.assertContains
import kotlin.test.assertContentEquals
import kotlin.test.assertEquals
import kotlin.test.assertFailsWith
import kotlin.time.Instant

@Serializable
private data class Narrow(val numbers: List<Int>, val colors: Set<Color>, val byKey: Map<Int, Int>, val blocks: List<Block>)

@Serializable
private data class Checked(val size: Int, val parts: List<Int> = emptyList()) {
    init {
        require(size > 0) { "the size must be positive" }
    }
}

@OptIn(ExperimentalSerializationApi::class)
@Serializable
private data class Renamed(@JsonNames("old") val name: String = "")

@Serializable
private data class Optional(val plain: String?, val preset: String? = "preset", val cleared: String? = "preset")

@Serializable
private data class Window(val size: Pair<Int, Int> = 640 to 480, val color: Color = Color.RED, val zoom: Int = 1)

@Serializable
private data class Settings(
    val header: Block?,
    val window: Window = Window(),
    val limit: Checked = Checked(1),
    val title: String = "untitled",
    val recent: List<Window> = emptyList(),
)

@Serializable
private class Cycle(val next: MutableList<Cycle> = mutableListOf())

fun json(text: String) = Json.parseToJsonElement(text)

/** A new document that has this JSON at `/value`. */
suspend fun Client.holding(text: String, shape: Shape = Shape()): Part<JsonElement> {
    val name = UUID.randomUUID().toString()
    return create(name, json("""{"value": $text}"""), json("{}"), shape).at("/value")
}

private suspend inline fun <reified T> Client.read(text: String) = holding(text).at<T>("").get()

private suspend inline fun <reified T> Client.written(value: T) =
    open(UUID.randomUUID().toString(), mapOf("value" to value)).at<JsonElement>("/value").get()

inline fun assertInvalid(message: String, call: () -> Unit) =
    assertContains(assertFailsWith<SyncException.Invalid>(block = call).message.orEmpty(), message)

val valueTests = listOf(
    Test("whatever is written over any value reads back") {
        val document = open("a", Everything(), SHAPE)
        for (seed in 0 until 300) {
            val value = Random(seed).everything()
            document.update { value }
            assertEquals(value, document.get(), "seed $seed")
        }
    },
    Test("values are written in the form that all languages share") {
        assertEquals(json("""{"${'$'}bytes": "01ff"}"""), written(byteArrayOf(1, -1)))
        assertEquals(json("""{"${'$'}float": "NaN"}"""), written(Float.NaN))
        assertEquals(json("""{"$${'$'}float": "NaN"}"""), written(mapOf("\$float" to "NaN")))
        assertEquals(json("\"1970-01-01T00:00:01.000Z\""), written(Instant.fromEpochSeconds(1, 999)))
        assertEquals(json("\"2030-01-31\""), written(LocalDate.of(2030, 1, 31)))
        assertEquals(json("0.1"), written(0.1f))
        assertEquals(json("4294967295"), written(UInt.MAX_VALUE))
        assertEquals(json("""["a", "b", "c"]"""), written(setOf("c", "a", "b")))
        assertEquals(json("""{"kind": "note", "body": "a"}"""), written<Block>(Block.Note("a")))
        assertEquals(json("""{"plain": null, "preset": "preset", "cleared": null}"""), written(Optional(null, cleared = null)))
    },
    Test("numbers, times and absent keys are read in all their forms") {
        assertEquals(2, read<Int>("2.0"))
        assertEquals(2.0, read<Double>("2"))
        assertContentEquals(intArrayOf(1, 2), read<IntArray>("[1, 2.0]"))
        assertContentEquals(arrayOf("a"), read<Array<String>>("""["a", 1]"""))
        assertEquals(Optional(null, "preset", null), read<Optional>("""{"cleared": null, "unknown": 1}"""))
        for (time in listOf("\"1970-01-02\"", "\"1970-01-02t01:00:00.0+01:00\"", "86400000", "86400000.0")) {
            assertEquals(Instant.fromEpochSeconds(86_400), read<Instant>(time), time)
        }
    },
    Test("the alternative names of a property are not read") {
        assertEquals(Renamed(""), read<Renamed>("""{"old": "a"}"""))
    },
    Test("a value of another type is not read") {
        for (number in listOf("2.5", "\"2\"", "true", "null", "9.223372036854775808e18")) {
            assertInvalid("expected an integer") { read<Long>(number) }
        }
        for (time in listOf("\"2030-01-31T12:00:00\"", "\"2030-02-30\"", "1e18", """{"${'$'}float": "NaN"}""")) {
            assertInvalid("expected a time") { read<Instant>(time) }
        }
        assertInvalid("32 bits") { read<Int>("2147483648") }
        assertInvalid("UInt") { read<UInt>("-1") }
        assertInvalid("expected a string") { read<String>("2") }
        assertInvalid("expected a boolean") { read<Boolean>("\"true\"") }
        assertInvalid("expected bytes") { read<ByteArray>("""{"$${'$'}bytes": "00"}""") }
        assertInvalid("expected an object") { read<Map<String, String>>("""{"${'$'}bytes": "00"}""") }
        assertInvalid("found null at /second") { read<Pair<Int, Int>>("""{"first": 1}""") }
    },
    Test("a value that no document can hold writes nothing") {
        val document = open("a", Everything(), SHAPE)
        assertInvalid("surrogate") { document.update { it.copy(count = 1, email = Email("\ud83d")) } }
        assertInvalid("years 1 to 9999") { document.update { it.copy(count = 1, due = Instant.DISTANT_FUTURE) } }
        assertEquals(Everything(), document.get())
        assertInvalid("surrogate") { document.at<String>("/\udc00") }
        assertInvalid("/value") { written(ULong.MAX_VALUE) }
        assertInvalid("key of a map") { written(mapOf(0.5 to 1)) }
        assertInvalid("contains itself") { written(Cycle().apply { next += this }) }
    },
    Test("unfit elements of any kind are hidden, reported once and kept") {
        val stored = """{"numbers": [1, "two", 3], "colors": ["GREEN", "RED"], "byKey": {"1": 1, "01": 5, "2": "two"},
            "blocks": [{"kind": "video"}]}"""
        val wide = holding(stored, Shape().set("/value/colors"))
        val narrow = wide.at<Narrow>("")
        val warnings = mutableListOf<String>()
        log.filter = Filter { warnings.add(it.message) }
        repeat(2) { assertEquals(Narrow(listOf(1, 3), setOf(Color.RED), mapOf(1 to 1), emptyList()), narrow.get()) }
        log.filter = null
        assertContains(warnings.single(), "the first of 5: expected an integer, but found \"two\" at /numbers/1")
        assertEquals<Any>(json("""["two", "GREEN", 5, "two", {"kind": "video"}]"""), narrow.hidden().map { it.value })

        narrow.update { Narrow(listOf(1), setOf(Color.BLUE), emptyMap(), emptyList()) }
        val kept = """{"numbers": [1, "two"], "colors": ["BLUE", "GREEN"], "byKey": {"01": 5, "2": "two"},
            "blocks": [{"kind": "video"}]}"""
        assertEquals(json(kept), wide.get())
    },
    Test("an element that its class refuses is hidden as a whole") {
        val part = holding("""[{"size": 0, "parts": ["x"]}, {"size": 1, "parts": ["y", 2]}]""").at<List<Checked>>("")
        assertEquals(listOf(Checked(1, listOf(2))), part.get())
        val reasons = listOf("the size must be positive at /0", "expected an integer, but found \"y\" at /1/parts/0")
        assertEquals(reasons, part.hidden().map { it.reason })
    },
    Test("an unfit field outside a collection reads as its default or null, and is kept") {
        val stored = """{"header": {"kind": "video"}, "window": {"color": "GREEN", "zoom": 2}, "limit": {"size": 0}, "title": null}"""
        val wide = holding(stored)
        val settings = wide.at<Settings>("")
        assertEquals(Settings(null, Window(zoom = 2)), settings.get())
        assertEquals<Any>(json("""[{"kind": "video"}, "GREEN", {"size": 0}, null]"""), settings.hidden().map { it.value })
        assertEquals("the size must be positive at /limit", settings.hidden()[2].reason)

        settings.update { it.copy(window = it.window.copy(zoom = 3)) }
        assertEquals(json(stored.replace("2", "3")), wide.get())
        settings.update { it.copy(window = it.window.copy(color = Color.BLUE)) }
        assertEquals(Window(color = Color.BLUE, zoom = 3), settings.get().window)
    },
    Test("an unfit field without a default makes its record unfit") {
        val window = holding("""{"size": {"first": 1, "second": "x"}, "zoom": 2}""").at<Window>("")
        assertEquals(Window(zoom = 2), window.get())
        val reason = "expected an integer, but found \"x\" at /size/second"
        assertEquals(listOf(Hidden(json("""{"first": 1, "second": "x"}"""), reason)), window.hidden())
        assertInvalid("found \"x\" at /second") { window.at<Pair<Int, Int>>("/size").get() }
    },
    Test("an unfit field inside an element hides all of that, once") {
        val settings = holding("""{"recent": [{"zoom": "x"}, {"zoom": 2}], "title": 7}""").at<Settings>("")
        assertEquals(Settings(null, recent = listOf(Window(zoom = 2))), settings.get())
        assertEquals<Any>(json("""[7, {"zoom": "x"}]"""), settings.hidden().map { it.value })
    },
    Test("each of 1,000 elements is decoded once, although 500 do not fit") {
        var decoded = 0
        val counting = object : KSerializer<Int> by Int.serializer() {
            override fun deserialize(decoder: Decoder): Int {
                decoded += 1
                return decoder.decodeInt()
            }
        }
        val stored = List(1000) { if (it % 2 == 0) "$it" else "\"unfit\"" }
        val part = holding("[$stored]").at(ListSerializer(ListSerializer(counting)), "")
        assertEquals(listOf(List(500) { 2 * it }), part.get())
        assertEquals(1000, decoded)
    },
    Test("a default that nobody has changed is not written") {
        val stored = holding("{}")
        stored.at<Everything>("").update { it.copy(count = 1) }
        assertEquals(setOf("count"), stored.get().jsonObject.keys)
    },
)
