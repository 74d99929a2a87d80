// Adapts the library's errors, futures and streams to exceptions, coroutines and flows.
package syncdaemon

import kotlinx.coroutines.CancellationException
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.flow
import kotlinx.coroutines.withContext
import syncdaemon.ffi.InternalException
import syncdaemon.ffi.RawChanges
import syncdaemon.ffi.RawErrorKind
import syncdaemon.ffi.RawException
import java.util.logging.Logger

internal val log: Logger = Logger.getLogger("syncdaemon")

/** Every call into the library runs in this. The app's own code never does, so its exceptions stay its own. */
internal inline fun <R> translated(call: () -> R): R = try {
    call()
} catch (error: RawException.Failed) {
    throw exceptionOf(error.kind, error.reason)
} catch (error: CharacterCodingException) {
    throw SyncException.Invalid("a string has half of a surrogate pair, which is no character", error)
} catch (error: InternalException) {
    throw SyncException.Other("a fault in sync-daemon: ${error.message}", error)
}

internal fun exceptionOf(kind: RawErrorKind, reason: String): SyncException = when (kind) {
    RawErrorKind.INVALID -> SyncException.Invalid(reason)
    RawErrorKind.NOT_FOUND -> SyncException.NotFound(reason)
    RawErrorKind.DELETED -> SyncException.Deleted(reason)
    RawErrorKind.EXISTS -> SyncException.Exists(reason)
    RawErrorKind.BUSY -> SyncException.Busy(reason)
    RawErrorKind.REFUSED -> SyncException.Refused(reason)
    RawErrorKind.STORAGE -> SyncException.Storage(reason)
    RawErrorKind.CLOSED -> SyncException.Closed(reason)
    RawErrorKind.CANCELLED -> SyncException.Cancelled(reason)
    RawErrorKind.OTHER -> SyncException.Other(reason)
}

/** A coroutine with no dispatcher, such as `suspend fun main`, would go on in the library's own thread and block that. */
internal suspend fun <R> awaited(call: suspend () -> R): R = withContext(Dispatchers.IO) { translated { call() } }

/** A cancellation can drop a result that exists already. Without `release`, it would stay open until a garbage collection. */
internal suspend fun <R : Any> acquired(release: suspend (R) -> Unit, call: suspend () -> R): R {
    var result: R? = null
    try {
        return awaited { call().also { result = it } }
    } catch (cancellation: CancellationException) {
        result?.let { release(it) }
        throw cancellation
    }
}

/** The state is taken only when the collector is ready for it, so a slow collector builds no backlog. */
internal fun <T> follow(watch: () -> RawChanges, decode: (String) -> T): Flow<T> = flow {
    translated(watch).use { changes ->
        while (awaited { changes.waitForChange(null) }) {
            val state = translated { changes.take() }
            if (state != null) emit(decode(state))
        }
    }
}
