// How flows, cancellation and closing work with coroutines.
package tests

import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.awaitCancellation
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.flow.onEach
import kotlinx.coroutines.flow.take
import kotlinx.coroutines.flow.toList
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withContext
import kotlinx.coroutines.withTimeout
import kotlinx.coroutines.yield
import syncdaemon.Client
import syncdaemon.Selection
import syncdaemon.Shape
import syncdaemon.SyncException
import java.io.File
import kotlin.test.assertContentEquals
import kotlin.test.assertEquals
import kotlin.test.assertFailsWith
import kotlin.test.assertFalse

private val ZERO = mapOf("count" to 0)

/** A program that ends with an unsaved edit and an open client. */
object Forgetful {
    @JvmStatic
    fun main(args: Array<String>) = runBlocking {
        val document = Client.start(File(args[0])).open("a", ZERO)
        repeat(200) { index -> document.update { mapOf("count" to index + 1) } }
    }
}

val lifetimeTests = listOf(
    Test("a flow is cold, and a slow collector skips values") {
        val document = open("a", ZERO)
        val count = document.at<Int>("/count")
        val values = count.values()
        count.update { 1 }
        assertEquals(listOf(1, 4), values.onEach { repeat(3) { count.update { it + 1 } } }.take(2).toList())
        assertEquals(7, values.first())
        document.close()
        assertFailsWith<SyncException.Closed> { values.first() }
    },
    Test("an exception of the app stays its own, and ends the update") {
        val count = open("a", ZERO).at<Int>("/count")
        assertFailsWith<CharacterCodingException> { count.update { throw CharacterCodingException() } }
        assertFailsWith<CharacterCodingException> { count.values().collect { throw CharacterCodingException() } }
        count.update { it + 1 }
        assertEquals(1, count.get())
    },
    Test("a coroutine without a dispatcher never runs in a thread of the library") {
        val document = open("a", ZERO)
        withContext(Dispatchers.Unconfined) {
            repeat(20) { index ->
                document.update { mapOf("count" to index) }
                document.waitStored()
                assertFalse(Thread.currentThread().stackTrace.any { it.className.startsWith("com.sun.jna") })
            }
        }
    },
    Test("a client that is cancelled at any moment frees its directory") { folder ->
        runBlocking {
            repeat(20) { round ->
                val job = launch { Client.start(folder).use { awaitCancellation() } }
                yield()
                // While this thread sleeps, the start can finish, but the coroutine cannot take its result.
                Thread.sleep(5L * round)
                if (round % 2 == 0) yield()
                job.cancelAndJoin()
                assertEquals(emptyList(), Client.start(folder).use { it.list() })
            }
        }
    },
    Test("a timeout in the token's function does not end the requests") { folder ->
        val secondCall = CompletableDeferred<Int>()
        var calls = 0
        val client = Client.start(folder, user = "ada") {
            calls += 1
            if (calls == 1) withTimeout(1) { awaitCancellation() }
            secondCall.complete(calls)
            "token"
        }
        client.use { assertEquals(2, withTimeout(30_000) { secondCall.await() }) }
    },
    Test("the end of a program saves the edits of its open client") { folder ->
        val java = File(System.getProperty("java.home"), "bin/java").path
        val program = ProcessBuilder(java, "-cp", System.getProperty("java.class.path"), "tests.Forgetful", folder.path)
        assertEquals(0, program.inheritIO().start().waitFor())
        assertEquals(mapOf("count" to 200), Client.start(folder).use { it.open("a", ZERO).get() })
    },
    Test("a selection counts UTF-16 units, and moves with its characters") {
        val text = open("a", mapOf("text" to "🦊 tent"), Shape().text("/text")).at<String>("/text")
        val field = text.field()
        field.select(7, 3)
        text.update { "🐻$it" }
        field.takeChanges()
        assertEquals(Selection(9, 5), field.selection)
        field.close()
        assertFailsWith<SyncException.Closed> { field.text }
    },
    Test("bytes are attached, read and deleted") {
        val document = open("a", ZERO)
        val attachment = document.attach(byteArrayOf(1, 2), "image/png")
        assertContentEquals(byteArrayOf(1, 2), document.readAttachment(attachment))
        document.deleteAttachment(attachment)
        assertFailsWith<SyncException.NotFound> { document.readAttachment(attachment) }
    },
)
