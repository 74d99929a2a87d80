package syncdaemon

/** The base of this package's exceptions. A call that throws one has written nothing. */
public sealed class SyncException(message: String, cause: Throwable? = null) : RuntimeException(message, cause) {
    /** An argument, a value or the shape is wrong. */
    public class Invalid(message: String, cause: Throwable? = null) : SyncException(message, cause)

    /** The record, key or attachment is not there. */
    public class NotFound(message: String) : SyncException(message)

    /** The document has been deleted. */
    public class Deleted(message: String) : SyncException(message)

    /** The document exists already. */
    public class Exists(message: String) : SyncException(message)

    /** Something else is using the directory or the document, or the call would lose edits. */
    public class Busy(message: String) : SyncException(message)

    /** The daemon does not take the edits. They stay on this device. */
    public class Refused(message: String) : SyncException(message)

    /** A file cannot be read or written. */
    public class Storage(message: String) : SyncException(message)

    /** The client, the document or the field has been closed. */
    public class Closed(message: String) : SyncException(message)

    /** The library has given up a wait. A coroutine that is cancelled gets the usual `CancellationException` instead. */
    public class Cancelled(message: String) : SyncException(message)

    /** None of the other kinds, such as a fault of this library. */
    public class Other(message: String, cause: Throwable? = null) : SyncException(message, cause)
}
