// The types of the app that the scenarios drive.
package scenarios

import kotlinx.serialization.SerialName
import kotlinx.serialization.Serializable
import syncdaemon.Attachment
import syncdaemon.Shape
import kotlin.time.Instant

@Serializable
enum class State {
    @SerialName("open")
    OPEN,

    @SerialName("done")
    DONE,
}

@Serializable
data class Card(
    val id: String,
    val title: String = "",
    val notes: String = "",
    val votes: Int = 0,
    val state: State = State.OPEN,
    val pinned: Boolean = false,
    val photo: Attachment? = null,
)

@Serializable
data class Sample(
    val nothing: String?,
    val `when`: Instant,
    val bytes: ByteArray,
    val whole: Double,
    val infinite: Double,
    val big: Long,
    val emoji: String,
    val likeTag: Map<String, String>,
) {
    /** A data class compares arrays by their identity. */
    fun isLike(other: Sample) = bytes.contentEquals(other.bytes) && copy(bytes = other.bytes) == other
}

@Serializable
data class Board(
    val title: String = "",
    val clicks: Int = 0,
    val todo: List<Card> = emptyList(),
    val done: List<Card> = emptyList(),
    val tags: Set<String> = emptySet(),
    val sample: Sample? = null,
)

@Serializable
data class User(val name: String, val cursor: String? = null)

val SHAPE = Shape().text("/todo/*/notes").text("/done/*/notes").counter("/todo/*/votes").counter("/done/*/votes").set("/tags")
    .counter("/todo/*/stock")

val SAMPLE = Sample(
    nothing = null,
    `when` = Instant.parse("2030-01-31T12:30:00.250Z"),
    bytes = byteArrayOf(0, 1, -1),
    whole = 2.0,
    infinite = Double.NEGATIVE_INFINITY,
    big = (1L shl 53) + 1,
    emoji = "\ud83d\udc69\u200d\ud83d\udc69\u200d\ud83d\udc67 e\u0301",
    likeTag = mapOf("\$bytes" to "00"),
)
