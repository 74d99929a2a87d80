package scenarios

import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.delay
import kotlinx.coroutines.flow.collect
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.flow.mapNotNull
import kotlinx.coroutines.launch
import kotlinx.coroutines.yield
import kotlinx.serialization.json.JsonPrimitive
import kotlinx.serialization.json.boolean
import kotlinx.serialization.json.contentOrNull
import kotlinx.serialization.json.int
import kotlinx.serialization.json.jsonObject
import kotlinx.serialization.json.jsonPrimitive
import syncdaemon.Client
import syncdaemon.Document
import syncdaemon.Field
import syncdaemon.Part
import syncdaemon.Shape
import syncdaemon.Status
import syncdaemon.SyncException
import syncdaemon.append
import java.io.File

private class OwnException : Exception()

/** The commands of the scenarios. native/python/tests/app.py explains them. */
class App(private val scope: CoroutineScope) {
    private lateinit var client: Client
    private lateinit var board: Document<Board>
    private lateinit var form: Part<Card>
    private lateinit var base: Card
    private lateinit var field: Field
    private var box = ""
    private var titles = mutableListOf<String>()
    private var hasEnded = false

    suspend fun run(command: String, arguments: List<JsonPrimitive>): Any? {
        fun text(index: Int) = arguments[index].content
        fun number(index: Int) = arguments[index].int
        fun file(index: Int) = arguments[index].contentOrNull?.let(::File)

        return when (command) {
            "start" -> start(File(text(0)), arguments[1].contentOrNull, file(2), file(3), arguments[4].contentOrNull)
            "startSecond" -> Client.start(File(text(0))).close()
            "close" -> client.close()
            "logOut" -> client.logOut(arguments[0].boolean)
            "suspend" -> client.suspend()
            "resume" -> client.resume()
            "clientStatus" -> clientStatus()
            "subscribe" -> subscribe(text(0))
            "list" -> client.list(text(0))
            "delete" -> client.delete(text(0))
            "reuseName" -> client.reuseName(text(0))
            "forget" -> client.forget(text(0))
            "takeDroppedCopies" -> takeDroppedCopies()
            "open" -> board = client.open(text(0), Board(), SHAPE)
            "create" -> board = client.create(text(0), Board(title = text(1)), Board(), SHAPE)
            "openWithText" -> client.open(text(0), Board(), Shape().text(text(1)))
            "closeDocument" -> board.close()
            "status" -> board.status.toMap()
            "waitStatus" -> board.statuses().first { it.toMap()[text(0)] == arguments[1].boolean }
            "waitStored" -> board.waitStored()
            "waitSynced" -> board.waitSynced()
            "cancelWaits" -> cancelWaits()
            "cancelCreate" -> cancelCreate(text(0), text(1))
            "get" -> board.get().toMap()
            "getString" -> board.at<String>(text(0)).get()
            "hidden" -> board.hidden().size
            "hasSample" -> board.get().sample?.isLike(SAMPLE) == true
            "watchTitles" -> watchTitles()
            "seenTitles" -> mapOf("titles" to titles, "hasEnded" to hasEnded)
            "setTitle" -> setTitle(text(0))
            "setTitleWithoutUndo" -> board.at<String>("/title").update(undoable = false) { text(0) }
            "setLoneSurrogate" -> setTitle("\ud83d")
            "writeSample" -> board.update { it.copy(sample = SAMPLE) }
            "tag" -> board.update { it.copy(tags = it.tags + text(0)) }
            "add" -> board.update { it.copy(todo = it.todo + Card(text(0), notes = text(1))) }
            "append" -> board.at<List<Card>>("/todo").append(Card(text(0)))
            "addToStock" -> addToStock(text(0), number(1))
            "addMany" -> board.update { it.copy(todo = it.todo + List(number(0)) { index -> Card("c$index") }) }
            "finish" -> board.update { it.copy(todo = it.todo - it.card(text(0)), done = it.done + it.card(text(0))) }
            "remove" -> board.update { it.copy(todo = it.todo - it.card(text(0))) }
            "rename" -> board.record<Card>(text(0)).update { it.copy(title = text(1)) }
            "vote" -> board.record<Card>(text(0)).update { it.copy(votes = it.votes + 1) }
            "voteSlowly" -> voteSlowly(text(0), number(1))
            "click" -> click(number(0), number(1))
            "failInUpdate" -> runCatching { board.update { throw OwnException() } }.exceptionOrNull() is OwnException
            "reenter" -> reenter()
            "openForm" -> openForm(text(0))
            "saveForm" -> form.updateFrom(base, base.copy(title = text(0), notes = text(1))).map { it.path }
            "stopCapturing" -> board.stopCapturing()
            "undo" -> board.undo()
            "redo" -> board.redo()
            "menu" -> mapOf("canUndo" to board.canUndo, "canRedo" to board.canRedo)
            "trash" -> board.trash().map { mapOf("origin" to it.origin, "deletedAt" to it.deletedAt.toEpochMilliseconds()) }
            "restoreLatest" -> board.restore(board.trash().first())
            "emptyTrash" -> board.emptyTrash()
            "openField" -> openField(text(0))
            "replace" -> replace(number(0), number(1), text(2))
            "typeAfter" -> typeAfter(text(0), text(1))
            "typeAtCaret" -> typeAtCaret(text(0))
            "takeChanges" -> takeChanges()
            "waitBox" -> field.changes().first { takeChanges() == text(0) }
            "showCaret" -> board.setPresence(User(text(0), field.cursor(field.selection.head)))
            "leave" -> board.clearPresence()
            "waitCaret" -> waitCaret(text(0))
            "attach" -> attach(text(0), File(text(1)))
            "download" -> download(text(0), File(text(1)))
            else -> error("there is no command $command")
        }
    }

    private suspend fun start(directory: File, server: String?, tokenFile: File?, authority: File?, user: String?) {
        val fetchToken = tokenFile?.let { suspend { it.readText() } }
        client = Client.start(directory, server, authority = authority?.readBytes(), user = user, fetchToken = fetchToken)
    }

    private suspend fun clientStatus() =
        client.status().run { mapOf("isConnected" to isConnected, "unsentEdits" to unsentEdits, "error" to error) }

    private suspend fun subscribe(prefix: String) {
        client.subscribe(prefix)
        client.waitSynced()
    }

    private suspend fun takeDroppedCopies() = client.droppedCopies().map { copy ->
        client.discardDroppedCopy(copy)
        mapOf("name" to copy.name, "title" to copy.value.jsonObject["title"]?.jsonPrimitive?.content)
    }

    private suspend fun cancelWaits(): Int {
        val jobs = listOf(scope.launch { board.waitSynced() }, scope.launch { board.values().collect() })
        delay(100)
        jobs.forEach { it.cancelAndJoin() }
        return jobs.count { it.isCancelled }
    }

    private suspend fun cancelCreate(name: String, title: String) {
        val job = scope.launch { client.create(name, Board(title = title, clicks = 1), Board(), SHAPE) }
        yield()
        job.cancelAndJoin()
    }

    private fun watchTitles() {
        titles = mutableListOf()
        hasEnded = false
        scope.launch {
            board.at<String>("/title").values().collect { title ->
                titles += title
                if (title == "ping") setTitle("pong")
                if (title == "close") board.close()
            }
            hasEnded = true
        }
    }

    private fun setTitle(title: String) = board.update { it.copy(title = title) }

    private fun addToStock(id: String, amount: Int): Int {
        val stock = board.record<Card>(id).at("/stock", default = 10)
        stock.update { it + amount }
        return stock.get()
    }

    private fun voteSlowly(id: String, milliseconds: Int): Int {
        var runs = 0
        board.update { value ->
            runs += 1
            Thread.sleep(milliseconds.toLong())
            value.copy(todo = value.todo.map { if (it.id == id) it.copy(votes = it.votes + 1) else it })
        }
        return runs
    }

    private suspend fun click(threads: Int, times: Int) = coroutineScope {
        repeat(threads) {
            launch(Dispatchers.IO) { repeat(times) { board.update { it.copy(clicks = it.clicks + 1) } } }
        }
    }

    private fun reenter(): Map<String, Any> {
        var read = ""
        var wasBusy = false
        board.update {
            read = board.get().title
            wasBusy = runCatching { setTitle("inner") }.exceptionOrNull() is SyncException.Busy
            board.close()
            it.copy(title = "outer")
        }
        return mapOf("read" to read, "wasBusy" to wasBusy)
    }

    private fun openForm(id: String) {
        form = board.record<Card>(id)
        base = form.get()
    }

    private fun openField(id: String) {
        field = board.record<Card>(id).field("/notes")
        box = field.text
    }

    private fun replace(start: Int, end: Int, text: String) {
        field.replace(start, end, text)
        box = box.replaceRange(start, end, text)
    }

    private fun typeAfter(anchor: String, text: String) {
        val position = box.indexOf(anchor) + anchor.length
        replace(position, position, text)
    }

    private fun typeAtCaret(text: String) {
        val caret = field.selection.head
        box = box.replaceRange(caret, caret, text)
        field.setText(box, caret + text.length)
    }

    private fun takeChanges(): String {
        for ((start, end, text) in field.takeChanges()) box = box.replaceRange(start, end, text)
        return box
    }

    private suspend fun waitCaret(name: String): String {
        val user = board.watchPeers<User>().mapNotNull { peers -> peers.values.find { it.name == name } }.first()
        return box.take(checkNotNull(user.cursor?.let(field::position)))
    }

    private suspend fun attach(id: String, file: File) {
        val photo = board.attach(file, "image/png")
        board.record<Card>(id).update { it.copy(photo = photo) }
    }

    private suspend fun download(id: String, file: File): Map<String, Any> {
        val photo = checkNotNull(board.record<Card>(id).get().photo)
        board.download(photo, file)
        return mapOf("size" to board.readAttachment(photo).size, "type" to photo.type)
    }
}

private fun Board.card(id: String) = todo.first { it.id == id }

private fun Card.toMap() = mapOf("id" to id, "title" to title, "notes" to notes, "votes" to votes, "pinned" to pinned)

private fun Board.toMap() = mapOf(
    "title" to title,
    "clicks" to clicks,
    "todo" to todo.map { it.toMap() },
    "done" to done.map { it.toMap() },
    "tags" to tags.sorted(),
)

private fun Status.toMap() = mapOf(
    "isStored" to isStored,
    "isUnsent" to isUnsent,
    "isSynced" to isSynced,
    "isDeleted" to isDeleted,
    "needsToken" to needsToken,
    "canWrite" to canWrite,
    "refusal" to refusal,
)
