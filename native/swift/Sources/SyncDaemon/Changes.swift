internal import SyncDaemonFFI

/// Gives the present state, and then the latest one whenever it has changed.
///
/// A slow reader skips states, and never builds a backlog. Each loop follows the state on its own. It ends when its document or
/// client is closed, and throws `CancellationError` when its task is cancelled.
public struct Changes<Element: Sendable>: AsyncSequence, Sendable {
    let watch: @Sendable () throws -> RawChanges
    let decode: @Sendable (String) throws -> Element

    /// Starts a loop.
    public func makeAsyncIterator() -> AsyncIterator {
        AsyncIterator(raw: Result { try call(watch) }, decode: decode)
    }

    /// One loop over the states.
    public struct AsyncIterator: AsyncIteratorProtocol, Sendable {
        /// Starting a loop cannot throw, so its failure is kept for `next`.
        let raw: Result<RawChanges, any Error>
        let decode: @Sendable (String) throws -> Element

        /// Waits for the next state. After an error, a further call waits for the state after that.
        public func next() async throws -> Element? {
            let raw = try raw.get()
            while try await stoppable(raw.waitForChange) {
                // The library compares the states byte by byte. Swift's `==` would miss a change of a string's normal form.
                if let state = try call(raw.take) { return try decode(state) }
            }
            return nil
        }
    }
}
