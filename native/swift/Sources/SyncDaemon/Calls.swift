// Every call into the library goes through one of these functions. The app's own code never does, so its errors stay its own.
import Foundation
internal import SyncDaemonFFI

func call<Result>(_ body: () throws -> Result) throws -> Result {
    do { return try body() } catch { throw translated(error) }
}

/// Awaits a call that runs to its end even if the task is cancelled.
func whole<Result>(_ body: () async throws -> Result) async throws -> Result {
    do { return try await body() } catch { throw translated(error) }
}

/// Awaits a call that may never end. Swift does not cancel a Rust future, so the cancellation handler has to stop it.
func stoppable<Result>(_ body: (RawStop) async throws -> Result) async throws -> Result {
    let stop = RawStop()
    return try await withTaskCancellationHandler {
        try await whole { try await body(stop) }
    } onCancel: {
        stop.stop()
    }
}

private func translated(_ error: any Error) -> any Error {
    guard case RawError.Failed(let kind, let reason) = error else {
        return error as? SyncError ?? SyncError(.other, "a fault in sync-daemon: \(error)")
    }
    switch kind {
    case .invalid: return SyncError(.invalid, reason)
    case .notFound: return SyncError(.notFound, reason)
    case .deleted: return SyncError(.deleted, reason)
    case .exists: return SyncError(.exists, reason)
    case .busy: return SyncError(.busy, reason)
    case .refused: return SyncError(.refused, reason)
    case .storage: return SyncError(.storage, reason)
    case .closed: return SyncError(.closed, reason)
    case .other: return SyncError(.other, reason)
    case .cancelled: return CancellationError()
    }
}

/// The path of any other URL would silently name a local file.
func filePath(_ url: URL) throws -> String {
    guard url.isFileURL else { throw SyncError(.invalid, "\(url) is not the URL of a file") }
    return url.path
}

func warn(_ message: String) {
    NSLog("%@", "SyncDaemon: \(message)")
}
