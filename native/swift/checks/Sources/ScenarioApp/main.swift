// The app that the scenarios in native/tests drive. It reads one command from each line, and answers with one line.
import Foundation
import SyncDaemon

/// Runs blocking code on a thread of its own, because Swift has only one thread for the tasks of each core.
func onThread<Result: Sendable>(_ body: @escaping @Sendable () throws -> Result) async throws -> Result {
    try await withCheckedThrowingContinuation { continuation in
        Thread.detachNewThread { continuation.resume(with: Swift.Result(catching: body)) }
    }
}

let app = App()
while let line = try await onThread({ readLine() }) {
    let command = Command(words: try JSONDecoder().decode([AnyValue].self, from: Data(line.utf8)))
    let answer: [String: AnyValue]
    do {
        answer = ["value": try await AnyValue(encoding: app.run(command) ?? AnyValue.null)]
    } catch let error as SyncError {
        answer = ["kind": .string(error.kind.rawValue), "message": .string(error.description)]
    }
    try FileHandle.standardOutput.write(contentsOf: JSONEncoder().encode(answer) + Data("\n".utf8))
}
