"""The exceptions of this package, and the translation of the library's errors into them."""

from types import TracebackType

from ._ffi.sync_daemon_ffi import InternalError, RawError, RawErrorKind


class SyncError(Exception):
    """The base of this package's exceptions. A call that raises one has written nothing."""


class InvalidError(SyncError, ValueError):
    """An argument, a value or the shape is wrong."""


class NotFoundError(SyncError, LookupError):
    """The record, key or attachment is not there."""


class DeletedError(SyncError):
    """The document has been deleted."""


class ExistsError(SyncError):
    """The document exists already."""


class BusyError(SyncError):
    """Something else is using the directory or the document, or the call would lose edits."""


class RefusedError(SyncError):
    """The daemon does not take the edits. They stay on this device."""


class StorageError(SyncError):
    """A file cannot be read or written."""


class ClosedError(SyncError):
    """The client, the document or the field has been closed, or the process has been forked."""


_BY_KIND: dict[RawErrorKind, type[SyncError]] = {
    RawErrorKind.INVALID: InvalidError,
    RawErrorKind.NOT_FOUND: NotFoundError,
    RawErrorKind.DELETED: DeletedError,
    RawErrorKind.EXISTS: ExistsError,
    RawErrorKind.BUSY: BusyError,
    RawErrorKind.REFUSED: RefusedError,
    RawErrorKind.STORAGE: StorageError,
    RawErrorKind.CLOSED: ClosedError,
}


class _Translation:
    """A class costs a keystroke less than a generator with `contextmanager` would."""

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: object, error: BaseException | None, traceback: TracebackType | None) -> None:
        if error is None:
            return
        # The generated module adds the variant at run time, where mypy does not see it.
        if isinstance(error, RawError.Failed):  # type: ignore[attr-defined]
            raise _BY_KIND.get(error.kind, SyncError)(error.reason) from None
        if isinstance(error, UnicodeEncodeError):
            raise InvalidError("a string has half of a surrogate pair, which is no character") from None
        if isinstance(error, InternalError):
            raise SyncError(f"a fault in sync-daemon: {error}") from error


# Every call into the library stands in `with translated:`. The app's own code never does, so its exceptions stay its own.
translated = _Translation()
