// Runs the tests of what the scenarios cannot cover. The compiler comes with `kotlin.test`, but with no runner for it.
package tests

import syncdaemon.Client
import java.io.File
import java.util.logging.Level
import java.util.logging.Logger
import kotlin.io.path.createTempDirectory
import kotlin.system.exitProcess

/** A test gets a client without a server, and a folder for anything else. */
class Test(val name: String, val body: suspend Client.(folder: File) -> Unit)

// The tests provoke warnings. The logging keeps a logger's settings only while somebody holds it.
val log: Logger = Logger.getLogger("syncdaemon").apply {
    level = Level.WARNING
    useParentHandlers = false
}

/** It has no dispatcher, so a test hangs if the layer lets it go on in a thread of the library. */
suspend fun main() {
    val tests = valueTests + partTests + lifetimeTests
    val failures = tests.count { !passes(it) }
    println("${tests.size - failures} passed, $failures failed")
    exitProcess(if (failures == 0) 0 else 1)
}

private suspend fun passes(test: Test): Boolean {
    val folder = createTempDirectory().toFile()
    val result = runCatching { Client.start(folder.resolve("client")).use { test.body(it, folder) } }
    folder.deleteRecursively()
    println("${if (result.isSuccess) "ok" else "FAILED"}: ${test.name}")
    result.exceptionOrNull()?.printStackTrace()
    return result.isSuccess
}
