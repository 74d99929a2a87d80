package syncdaemon

import kotlinx.coroutines.flow.Flow
import kotlinx.serialization.KSerializer
import kotlinx.serialization.builtins.ListSerializer
import kotlinx.serialization.serializerOrNull
import syncdaemon.ffi.RawDraft
import syncdaemon.ffi.RawPart
import syncdaemon.ffi.RawUnit
import java.util.concurrent.atomic.AtomicBoolean

/**
 * A document or a part of it, as a value of the type [T].
 *
 * Its calls work at once, on any thread, and never wait for the network or the disk. Their cost grows with the part, so narrow a
 * large document with [record] or [at]. They throw [SyncException.NotFound] while the part is missing.
 */
public open class Part<T> internal constructor(private val part: RawPart, private val serializer: KSerializer<T>) {
    private val hasWarned = AtomicBoolean()

    /** The part at a JSON pointer inside this one. To reach into a list, use [record]. */
    public inline fun <reified P> at(path: String): Part<P> = at(serializerOf<P>(), path)

    /** The part at a JSON pointer, with an explicit serializer. */
    public fun <P> at(serializer: KSerializer<P>, path: String): Part<P> = Part(translated { part.at(path) }, serializer)

    /** The part at a JSON pointer inside this one, which reads as [default] while its key is absent. */
    public inline fun <reified P> at(path: String, default: P): Part<P> = at(serializerOf<P>(), path, default)

    /** The part with a default, with an explicit serializer. */
    public fun <P> at(serializer: KSerializer<P>, path: String, default: P): Part<P> {
        val encoded = serializer.encode(default)
        val inner = translated { part.at(path).use { it.orDefault(encoded) } }
        return Part(inner, serializer)
    }

    /**
     * The record with this [id], at any depth inside this part. It follows the record when that moves.
     *
     * The id is written by the serializer of its class, so it may also be a UUID, an enum or a value class.
     */
    public inline fun <reified P> record(id: Any, key: String = "id"): Part<P> = record(serializerOf<P>(), id, key)

    /** The record with this id, with an explicit serializer. */
    public fun <P> record(serializer: KSerializer<P>, id: Any, key: String = "id"): Part<P> =
        record(serializer, id, serializerOfId(id), key)

    /** The record with an id whose class does not tell how it is written, such as a generic or a sealed one. */
    public fun <P, I> record(serializer: KSerializer<P>, id: I, idSerializer: KSerializer<I>, key: String = "id"): Part<P> {
        val encoded = idSerializer.encode(id)
        return Part(translated { part.record(key, encoded) }, serializer)
    }

    /** A copy of the present value. */
    public fun get(): T = decode(translated { part.read() })

    /**
     * Gives each collector the present value, and then the latest one whenever it has changed. A slow collector skips values.
     * The flow completes when the document or the client closes, and throws [SyncException.Closed] if it starts after that.
     */
    public fun values(): Flow<T> = follow(part::watch, ::decode)

    /** The elements and fields that [get] leaves out, because they do not fit their type. Updates keep them. */
    public fun hidden(): List<Hidden> = buildList { serializer.decode(translated { part.read() }, hidden = this) }

    /**
     * Calls [change] once with the present value, and writes what it has changed. If it throws, nothing is written.
     *
     * What others write meanwhile stays. This device's other updates of the document wait, so keep [change] short.
     */
    public fun update(undoable: Boolean = true, change: (T) -> T): Unit = withDraft(undoable) { draft, value, before ->
        val after = serializer.encode(change(value))
        translated { draft.commit(before, after) }
    }

    /**
     * Saves a form: writes what differs between [base], which the form showed at first, and [edited].
     *
     * What others have written since then stays. Returns the parts that both sides have changed.
     */
    public fun updateFrom(base: T, edited: T): List<Overlap> {
        val encodedBase = serializer.encode(base)
        val encodedEdit = serializer.encode(edited)
        val overlaps = withDraft(true) { draft, _, before -> translated { draft.commitForm(before, encodedBase, encodedEdit) } }
        return ListSerializer(Overlap.serializer()).decode(overlaps)
    }

    /** Opens the text at a JSON pointer for a text box. The shape must declare it as a text. */
    public fun field(path: String = ""): Field = Field(translated { part.at(path).use { it.openField(RawUnit.UTF16) } })

    /** Only an extension can be limited to the parts that are lists, so [append] calls this. */
    internal fun appendAll(elements: T, undoable: Boolean) {
        val encoded = serializer.encode(elements)
        translated { part.append(encoded, undoable) }
    }

    /** Gives [finish] a draft, its value, and that value as the app would write it back. */
    private fun <R> withDraft(undoable: Boolean, finish: (RawDraft, T, String) -> R): R {
        val draft = translated { part.begin(undoable) }
        try {
            val value = decode(translated { draft.read() })
            return finish(draft, value, serializer.encode(value))
        } finally {
            // The other updates of the document wait until this one has ended.
            draft.use { translated { it.abandon() } }
        }
    }

    private fun decode(text: String): T {
        val hidden = mutableListOf<Hidden>()
        val value = serializer.decode(text, hidden)
        // A mistake in a data class would otherwise look like an empty list.
        if (hidden.isNotEmpty() && !hasWarned.getAndSet(true)) {
            log.warning("values that do not fit the app's type are hidden; the first of ${hidden.size}: ${hidden[0].reason}")
        }
        return value
    }
}

/** Adds an element at the end of a list. Unlike an update, it does not read the list. */
public fun <E> Part<List<E>>.append(element: E, undoable: Boolean = true): Unit = appendAll(listOf(element), undoable)

/** The id's type is not reified, because a caller who names the record's type would have to name that too. */
private fun serializerOfId(id: Any): KSerializer<Any> {
    // An entry of an enum that has a body is of a class of its own.
    val type = if (id is Enum<*>) id.declaringJavaClass else id.javaClass
    return javaTypes.serializerOrNull(type)
        ?: throw SyncException.Invalid("the id of a record must be serializable, but is a ${type.name}")
}
