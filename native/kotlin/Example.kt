import kotlinx.coroutines.withTimeoutOrNull
import kotlinx.serialization.Serializable
import syncdaemon.Client
import syncdaemon.Shape
import java.io.File
import java.util.UUID

@Serializable
data class Card(val id: String, val title: String, val notes: String = "")

@Serializable
data class Board(val cards: List<Card> = emptyList())

suspend fun main(args: Array<String>) {
    val (directory, server, token, title) = args
    Client.start(File(directory), server, token).use { client ->
        val board = client.open("boards/team", Board(), Shape().text("/cards/*/notes"))
        val card = Card(UUID.randomUUID().toString(), title)
        board.update { it.copy(cards = it.cards + card) }
        val synced = withTimeoutOrNull(5_000) { board.waitSynced() }
        if (synced == null) println("Offline. The card is saved, and will be sent by a later run.")
        board.get().cards.forEach { println(it.title) }
    }
}
