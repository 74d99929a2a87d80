// The plain values that calls return.
package syncdaemon

import kotlinx.serialization.EncodeDefault
import kotlinx.serialization.SerialName
import kotlinx.serialization.Serializable
import kotlinx.serialization.json.JsonElement
import kotlin.time.Instant

/** Where the edits of a document are. */
@Serializable
public data class Status(
    /** All edits are on this device's disk. */
    val isStored: Boolean,
    /** Some edits are on no daemon's disk yet. */
    val isUnsent: Boolean,
    /** The document has caught up with a connected daemon, and that has all its edits. */
    val isSynced: Boolean,
    /** The document has been deleted, and keeps its last content until it is closed. */
    val isDeleted: Boolean,
    /** The daemon wants an access token, or another one. */
    val needsToken: Boolean,
    /** Whether the user may write the document; `null` until a daemon has said so. */
    val canWrite: Boolean?,
    /** Why the daemon does not take the edits, if it does not. */
    val refusal: String?,
    /** Why edits are not being saved to disk, if they are not. */
    val storeFailure: String?,
)

/** The state of a client's connection, and of all its documents together. */
@Serializable
public data class ClientStatus(
    /** A connection to the daemon is open. */
    val isConnected: Boolean,
    /** Nothing is on its way in either direction. */
    val isSynced: Boolean,
    /** How many edits no daemon has yet. */
    val unsentEdits: Long,
    /** Why there is no connection. */
    val error: String?,
)

/** The reference to an attached file. Make it a property of your data class. */
@Serializable
public data class Attachment(
    /** The SHA-256 of the file. */
    val hash: String,
    /** Its size in bytes. */
    val size: Long,
    /** Its media type, which the sender has chosen. */
    val type: String,
) {
    // The npm package names the copy that it has uploaded, and the key must not be null.
    @SerialName("copy")
    @EncodeDefault(EncodeDefault.Mode.NEVER)
    private var uploadedCopy: String? = null
}

/** A deleted record. */
@Serializable
public data class Trashed(
    /** Names this entry of the trash. It is not the record's own id. */
    val id: String,
    /** The record, with the edits that have arrived since its deletion. */
    val value: JsonElement,
    /** The JSON pointer of the list or key that it was deleted from, unless that is gone too. */
    val origin: String?,
    /** When it was deleted, by the clock of the device that did so. */
    val deletedAt: Instant,
)

/** The last content of a document that somebody deleted while this device had unsent edits of it. */
@Serializable
public data class DroppedCopy(
    /** Tells the copies of one name apart. */
    val id: String,
    /** The name that the document had. */
    val name: String,
    /** The content. */
    val value: JsonElement,
    /** When the deletion arrived. */
    val droppedAt: Instant,
)

/** A part that both a form and somebody else have changed. A value is `null` if there is no such part. */
@Serializable
public data class Overlap(
    /** Its JSON pointer in the form's value. */
    val path: String,
    /** What the form showed at first. */
    val base: JsonElement?,
    /** What the form has saved. */
    val mine: JsonElement?,
    /** What the document had just before that. */
    val theirs: JsonElement?,
)

/** An element or a field that does not fit its type, such as a record of a later release. */
public data class Hidden(
    /** The stored value. */
    val value: JsonElement,
    /** Why it does not fit, and where. */
    val reason: String,
)

/** A change that a text box has to make. Its range counts in the text as the changes before it have left that. */
public data class TextChange(
    /** Where the replaced range starts. */
    val start: Int,
    /** Where it ends. */
    val end: Int,
    /** What to put there. */
    val text: String,
)

/** The selection of a text box. */
public data class Selection(
    /** The end at which the user has begun to select. */
    val anchor: Int,
    /** The end that has the caret. */
    val head: Int,
)
