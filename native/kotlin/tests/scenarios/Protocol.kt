// The scenarios in native/tests send one command in each line, and get one line as its answer.
package scenarios

import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.cancelChildren
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withContext
import kotlinx.serialization.json.Json
import kotlinx.serialization.json.JsonArray
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonNull
import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.JsonPrimitive
import syncdaemon.SyncException
import java.io.PrintStream

fun main() = runBlocking {
    val app = App(this)
    val input = System.`in`.bufferedReader()
    val output = PrintStream(System.out, true, Charsets.UTF_8)
    while (true) {
        val line = withContext(Dispatchers.IO) { input.readLine() } ?: break
        val command = Json.decodeFromString<List<JsonPrimitive>>(line)
        val answer = try {
            mapOf("value" to app.run(command[0].content, command.drop(1)))
        } catch (error: SyncException) {
            mapOf("kind" to error.javaClass.simpleName.replaceFirstChar(Char::lowercase), "message" to error.message)
        }
        output.println(toJson(answer))
    }
    coroutineContext.cancelChildren()
}

private fun toJson(value: Any?): JsonElement = when (value) {
    is String -> JsonPrimitive(value)
    is Number -> JsonPrimitive(value)
    is Boolean -> JsonPrimitive(value)
    is List<*> -> JsonArray(value.map(::toJson))
    is Map<*, *> -> JsonObject(value.entries.associate { it.key.toString() to toJson(it.value) })
    else -> JsonNull
}
