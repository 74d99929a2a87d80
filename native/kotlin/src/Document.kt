package syncdaemon

import kotlinx.coroutines.flow.Flow
import kotlinx.serialization.KSerializer
import kotlinx.serialization.builtins.ListSerializer
import kotlinx.serialization.builtins.MapSerializer
import kotlinx.serialization.builtins.serializer
import syncdaemon.ffi.RawDocument
import java.io.File
import kotlin.time.Instant

/** An open document. The calls that do not suspend work at once, on any thread. Limit a wait with `withTimeout`. */
public class Document<T> internal constructor(private val raw: RawDocument, serializer: KSerializer<T>) :
    Part<T>(raw.root(), serializer),
    AutoCloseable {
    /** Where the document's edits are now. */
    public val status: Status get() = Status.serializer().decode(translated { raw.status() })

    /** Whether there is a step to undo. */
    public val canUndo: Boolean get() = translated { raw.canUndo() }

    /** Whether there is a step to redo. */
    public val canRedo: Boolean get() = translated { raw.canRedo() }

    /** Follows the status, as [values] follows the value. */
    public fun statuses(): Flow<Status> = follow(raw::watchStatus, Status.serializer()::decode)

    /** Waits until the edits so far are on this device's disk. */
    public suspend fun waitStored(): Unit = awaited { raw.waitStored(null) }

    /** Waits until the document has caught up with the daemon, and that has the edits so far on its disk. */
    public suspend fun waitSynced(): Unit = awaited { raw.waitSynced(null) }

    /** Undoes this device's last step, and returns whether there was one. Edits within 500 ms form one step. */
    public fun undo(): Boolean = translated { raw.undo() }

    /** Redoes the last undone step, and returns whether there was one. */
    public fun redo(): Boolean = translated { raw.redo() }

    /** Ends the undo step, so that the next edit begins another however soon it follows. */
    public fun stopCapturing(): Unit = translated { raw.stopCapturing() }

    /** The deleted records, the latest first. */
    public fun trash(): List<Trashed> = ListSerializer(Trashed.serializer()).decode(translated { raw.trash() })

    /** Moves a record from the trash to where it was. */
    public fun restore(entry: Trashed): Unit = translated { raw.restore(entry.id) }

    /** Deletes a record in the trash for good. */
    public fun deleteFromTrash(entry: Trashed): Unit = translated { raw.deleteFromTrash(entry.id) }

    /** Deletes the records that were moved to the trash before a time, or all of them. Returns their number. */
    public fun emptyTrash(before: Instant? = null): Int = translated { raw.emptyTrash(before?.toEpochMilliseconds()) }.toInt()

    /** Shows an object of at most 16 KiB to the others who have the document open. */
    public inline fun <reified P : Any> setPresence(state: P): Unit = setPresence(serializerOf<P>(), state)

    /** Sets the presence with an explicit serializer. */
    public fun <P : Any> setPresence(serializer: KSerializer<P>, state: P) {
        val encoded = serializer.encode(state)
        translated { raw.setPresence(encoded) }
    }

    /** Ends this device's presence. */
    public fun clearPresence(): Unit = translated { raw.setPresence("null") }

    /** The states of the others, by their ids. A state that does not fit the type is left out. */
    public inline fun <reified P> peers(): Map<String, P> = peers(serializerOf<P>())

    /** Reads the states of the others with an explicit serializer. */
    public fun <P> peers(serializer: KSerializer<P>): Map<String, P> = byId(serializer).decode(translated { raw.peers() })

    /** Follows the states of the others, as [values] follows the value. */
    public inline fun <reified P> watchPeers(): Flow<Map<String, P>> = watchPeers(serializerOf<P>())

    /** Follows the states of the others with an explicit serializer. */
    public fun <P> watchPeers(serializer: KSerializer<P>): Flow<Map<String, P>> = follow(raw::watchPeers, byId(serializer)::decode)

    /** Attaches bytes, and returns the reference to write into the document. This works offline. */
    public suspend fun attach(bytes: ByteArray, mediaType: String): Attachment =
        Attachment.serializer().decode(awaited { raw.attach(bytes, mediaType) })

    /** Attaches a file of up to 1 GiB, and returns the reference to write into the document. This works offline. */
    public suspend fun attach(file: File, mediaType: String): Attachment =
        Attachment.serializer().decode(awaited { raw.attachFile(file.path, mediaType) })

    /** The bytes of an attachment. It waits while they have not arrived. */
    public suspend fun readAttachment(attachment: Attachment): ByteArray = awaited { raw.attachment(attachment.json(), null) }

    /** Like [readAttachment], but writes a file, which appears only when it is complete. */
    public suspend fun download(attachment: Attachment, file: File): Unit = awaited { raw.download(attachment.json(), file.path, null) }

    /** Deletes an attachment on all devices. */
    public suspend fun deleteAttachment(attachment: Attachment): Unit = awaited { raw.deleteAttachment(attachment.json()) }

    /** Ends this object's flows, waits and fields. Its edits are still saved and sent. */
    override fun close(): Unit = translated { raw.release() }
}

private fun <P> byId(state: KSerializer<P>) = MapSerializer(String.serializer(), state)

private fun Attachment.json() = Attachment.serializer().encode(this)
