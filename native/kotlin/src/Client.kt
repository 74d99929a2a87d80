package syncdaemon

import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.cancel
import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.ensureActive
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withContext
import kotlinx.serialization.KSerializer
import kotlinx.serialization.builtins.ListSerializer
import syncdaemon.ffi.RawClient
import syncdaemon.ffi.RawOptions
import syncdaemon.ffi.startRawClient
import java.io.File
import java.util.concurrent.ConcurrentHashMap
import java.util.logging.Level

/** Stores documents in a directory, and syncs them with a daemon. Get one from [Client.start]. */
public class Client private constructor(private val raw: RawClient) {
    private val scope = CoroutineScope(Dispatchers.IO)

    /** Opens a document, without waiting for the network. All devices must give the same [initial] content. */
    public suspend inline fun <reified T> open(name: String, initial: T, shape: Shape = Shape()): Document<T> =
        open(serializerOf<T>(), name, initial, shape)

    /** Opens a document with an explicit serializer. */
    public suspend fun <T> open(serializer: KSerializer<T>, name: String, initial: T, shape: Shape = Shape()): Document<T> =
        openWith(serializer, name, initial, shape, content = null)

    /** Opens a new document, and writes [content] over [initial]. Throws [SyncException.Exists] if this device has edits of it. */
    public suspend inline fun <reified T> create(name: String, content: T, initial: T, shape: Shape = Shape()): Document<T> =
        create(serializerOf<T>(), name, content, initial, shape)

    /** Creates a document with an explicit serializer. */
    public suspend fun <T> create(
        serializer: KSerializer<T>,
        name: String,
        content: T,
        initial: T,
        shape: Shape = Shape(),
    ): Document<T> = openWith(serializer, name, initial, shape, serializer.encode(content))

    /** The names of the documents on this device. To get those of the daemon, [subscribe] and [waitSynced] first. */
    public suspend fun list(prefix: String = ""): List<String> = awaited { raw.listDocuments(prefix) }

    /** Syncs all documents whose names start with a prefix, until the client closes. */
    public suspend fun subscribe(prefix: String): Unit = awaited { raw.subscribe(prefix) }

    /** Ends a subscription. The documents stay on the device. */
    public suspend fun unsubscribe(prefix: String): Unit = awaited { raw.unsubscribe(prefix) }

    /** Deletes a document on all devices. Returns `false` if this device had nothing to delete. */
    public suspend fun delete(name: String): Boolean = awaited { raw.deleteDocument(name) }

    /** Frees the name of a deleted document. Returns `false` if this device knows no such document. */
    public suspend fun reuseName(name: String): Boolean = awaited { raw.reuseName(name) }

    /** Drops this device's copy of a document. Throws [SyncException.Busy] while it is open, subscribed or unsent. */
    public suspend fun forget(name: String): Unit = awaited { raw.forget(name) }

    /** The deleted documents in which this device had unsent edits. They stay until they are discarded. */
    public suspend fun droppedCopies(): List<DroppedCopy> =
        ListSerializer(DroppedCopy.serializer()).decode(awaited { raw.droppedCopies() })

    /** Removes a dropped copy for good, and returns whether it existed. */
    public suspend fun discardDroppedCopy(copy: DroppedCopy): Boolean = awaited { raw.discardDroppedCopy(copy.name, copy.id) }

    /** The state of the connection, and of all documents together. */
    public suspend fun status(): ClientStatus = ClientStatus.serializer().decode(awaited { raw.status() })

    /** Waits until this device has all subscribed documents, and the daemon has all its edits. */
    public suspend fun waitSynced(): Unit = awaited { raw.waitSynced(null) }

    /** Waits until all edits are on disk, and closes the connection. The process may then be killed. */
    public suspend fun suspend(): Unit = awaited { raw.suspendClient() }

    /** Connects at once. Call it after [suspend], and whenever the device has woken up or changed its network. */
    public fun resume(): Unit = translated { raw.resumeClient() }

    /** Sets the access token, and connects with it at once. Another user's throws [SyncException.Invalid], and stops the client. */
    public fun setToken(token: String): Unit = translated { raw.setToken(token) }

    /**
     * Saves all edits, ends all flows and frees the directory. A connected daemon gets five seconds to take the edits.
     * It also works in a coroutine that has been cancelled, and so in a `finally` block.
     */
    public suspend fun close() {
        unclosed -= this
        withContext(NonCancellable) {
            scope.cancel()
            awaited { raw.shutDown() }
        }
    }

    /**
     * Closes the client, and removes its user's data from this device. [close] keeps the data for the user's return.
     * Throws [SyncException.Busy] and keeps running if no daemon has some of the changes. With [force], those are dropped.
     */
    public suspend fun logOut(force: Boolean = false) {
        awaited { raw.logOut(force) }
        close()
    }

    /** Runs a block with this client, and then closes the client. */
    public suspend inline fun <R> use(block: (Client) -> R): R = try {
        block(this)
    } finally {
        close()
    }

    private suspend fun <T> openWith(type: KSerializer<T>, name: String, initial: T, shape: Shape, content: String?): Document<T> {
        val encoded = type.encode(initial)
        return acquired(release = { it.close() }) { Document(raw.openDocument(name, encoded, shape.rules, content), type) }
    }

    private suspend fun supplyTokens(fetch: suspend () -> String) {
        while (true) {
            try {
                awaited { raw.waitTokenNeeded(null) }
            } catch (_: SyncException.Closed) {
                return
            }
            try {
                setToken(fetch())
            } catch (error: Exception) {
                // A timeout inside `fetch` is a `CancellationException` too, but only closing the client may end this loop.
                currentCoroutineContext().ensureActive()
                // The device may be offline. The next wait has a pause.
                log.log(Level.WARNING, "the app could not fetch an access token for its user", error)
            }
        }
    }

    /** Starts clients. */
    public companion object {
        private val unclosed = ConcurrentHashMap.newKeySet<Client>()

        init {
            // The library's threads do not keep the JVM alive, so the last edits of a short program would miss the disk.
            val closeAll = Thread { runBlocking { unclosed.forEach { client -> launch { client.closeAtExit() } } } }
            Runtime.getRuntime().addShutdownHook(closeAll)
        }

        private suspend fun Client.closeAtExit() = try {
            close()
        } catch (error: SyncException) {
            log.log(Level.WARNING, "a client could not be closed at the end of the program", error)
        }

        /**
         * Opens a directory, and connects in the background. Throws [SyncException.Busy] if another client has the directory.
         *
         * Without a [server], documents stay on the device. [authority] has further certificates to trust, in PEM format. The
         * daemon lists the client under [name]. [fetchToken] is called at first unless there is a [token], and whenever the
         * daemon refuses the last token.
         *
         * [user] says whose local data this is. It is needed unless the app has no users, or [token] has a `sub` claim.
         */
        public suspend fun start(
            directory: File,
            server: String? = null,
            token: String? = null,
            authority: ByteArray? = null,
            name: String = "kotlin",
            user: String? = null,
            fetchToken: (suspend () -> String)? = null,
        ): Client {
            val options = RawOptions(directory.path, server, name, token, authority, user)
            // A cancelled start runs to its end and is then closed, so that the next start finds the directory free.
            val client = acquired(Client::close) { withContext(NonCancellable) { Client(startRawClient(options)) } }
            unclosed += client
            if (fetchToken != null) client.scope.launch { client.supplyTokens(fetchToken) }
            return client
        }
    }
}
