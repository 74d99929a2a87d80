package syncdaemon

import kotlinx.coroutines.flow.Flow
import syncdaemon.ffi.RawField

/**
 * One text of a document, for one text box. It stays with its text when the record moves.
 *
 * The field has the text that the user sees, and all positions count in that, in UTF-16 units as in a `String`. So a key lands where
 * the user has put it, whatever has arrived meanwhile. While the record is in the trash, edits throw [SyncException.NotFound].
 */
public class Field internal constructor(private val raw: RawField) : AutoCloseable {
    /** The text that the user sees. It changes only through this field's edits and [takeChanges]. */
    public val text: String get() = translated { raw.text() }

    /** Where the selection is. It moves with its characters. */
    public val selection: Selection get() = translated { raw.selection() }.run { Selection(anchor.toInt(), head.toInt()) }

    /** Replaces a range of the shown text, and puts the caret after the new text. */
    public fun replace(start: Int, end: Int, text: String): Unit = translated { raw.replace(start.toLong(), end.toLong(), text) }

    /** Takes the whole string of a text box. The caret tells which of several equal letters was typed. */
    public fun setText(text: String, caret: Int): Unit = translated { raw.setText(text, caret.toLong()) }

    /** Tells the field where the user has put the selection. */
    public fun select(anchor: Int, head: Int): Unit = translated { raw.select(anchor.toLong(), head.toLong()) }

    /** Brings the shown text up to date, and returns the changes for the text box. Put it off while an input method composes. */
    public fun takeChanges(): List<TextChange> =
        translated { raw.takeChanges() }.map { TextChange(it.start.toInt(), it.end.toInt(), it.text) }

    /** Signals that there may be changes to take. Collect it on the thread that handles the keys. */
    public fun changes(): Flow<Unit> = follow(raw::watch) {}

    /** A position as a string that means the same place on every device, for presence. */
    public fun cursor(position: Int): String = translated { raw.cursor(position.toLong()) }

    /** Where a cursor is in the shown text; `null` if it belongs to another text, or to edits that have not arrived. */
    public fun position(cursor: String): Int? = translated { raw.position(cursor) }?.toInt()

    /** Ends the field and its flows. */
    override fun close(): Unit = translated { raw.release() }
}
