// How a part is found, and what it does without reading.
package tests

import kotlinx.serialization.SerialName
import kotlinx.serialization.Serializable
import syncdaemon.SyncException
import syncdaemon.append
import java.util.UUID
import kotlin.test.assertEquals
import kotlin.test.assertFailsWith
import kotlin.test.assertFalse
import kotlin.test.assertNull
import kotlin.uuid.ExperimentalUuidApi
import kotlin.uuid.toKotlinUuid

@Serializable
private data class Sized(val size: Int)

@JvmInline
@Serializable
private value class Serial(val number: Long)

@Serializable
private enum class Column {
    @SerialName("to-do")
    TODO {
        override fun toString() = "To do"
    },
}

/** A list with a record for each of these ids, whose size is its position. */
private fun recordsWith(vararg ids: String) = ids.mapIndexed { index, id -> """{"id": $id, "size": $index}""" }.toString()

@OptIn(ExperimentalUuidApi::class)
val partTests = listOf(
    Test("a record is found by any serializable id") {
        val uuid = UUID.randomUUID()
        val records = holding(recordsWith("\"7\"", "7", "\"$uuid\"", "\"RED\"", "\"to-do\""))
        val ids = listOf("7", Email("7"), 7, 7L, 7u, Serial(7), uuid, uuid.toKotlinUuid(), Color.RED, Column.TODO)
        assertEquals(listOf(0, 0, 1, 1, 1, 1, 2, 2, 3, 4), ids.map { records.record<Sized>(it).get().size })
        assertInvalid("must be serializable") { records.record<Sized>(Any()) }
    },
    Test("a record is found by an id with an explicit serializer") {
        val records = holding(recordsWith("""{"kind": "rule"}""", """{"kind": "note", "body": "a"}"""))
        assertEquals(Sized(1), records.record(Sized.serializer(), Block.Note("a"), Block.serializer()).get())
        assertInvalid("must be serializable") { records.record<Sized>(1 to 2) }
    },
    Test("a part reads as its default until it is changed") {
        val stored = holding("{}")
        val stock = stored.at("/stock", default = 10)
        stock.update { 10 }
        assertEquals(10, stock.get())
        assertFailsWith<SyncException.NotFound> { stored.at<Int>("/stock").get() }
        stock.update { it - 1 }
        assertEquals(json("""{"stock": 9}"""), stored.get())
        assertEquals(9, stock.get())
        assertNull(stored.at<String?>("/label", default = null).get())
    },
    Test("an element is appended after those that are hidden") {
        val document = open("a", json("""{"list": ["x"], "count": 1}"""))
        val list = document.at<List<Int>>("/list")
        list.append(1, undoable = false)
        assertFalse(document.canUndo)
        list.append(2)
        assertEquals(json("""{"list": ["x", 1, 2], "count": 1}"""), document.get())
        document.undo()
        assertEquals(listOf(1), list.get())

        val absent = document.at<List<List<Int>>>("/absent")
        absent.append(listOf(3))
        assertEquals(listOf(listOf(3)), absent.get())
        assertInvalid("not a list") { document.at<List<Int>>("/count").append(1) }
    },
)
