import Foundation
import SyncDaemon
import XCTest

func assertFails<Result>(
    _ kind: SyncError.Kind, naming text: String = " ", file: StaticString = #filePath, line: UInt = #line,
    _ body: () throws -> Result
) {
    XCTAssertThrowsError(try body(), file: file, line: line) { error in
        XCTAssertEqual((error as? SyncError)?.kind, kind, file: file, line: line)
        XCTAssert(error.localizedDescription.contains(text), "\(error)", file: file, line: line)
    }
}

extension XCTestCase {
    /// A client without a daemon, which is removed after the test.
    func startClient() async throws -> Client {
        let directory = FileManager.default.temporaryDirectory.appending(path: "sync daemon \(UUID())")
        let client = try await Client.start(directory: directory)
        addTeardownBlock {
            try await client.close()
            try FileManager.default.removeItem(at: directory)
        }
        return client
    }
}

/// SplitMix64, with which a seed gives the same values in every run.
struct Generator: RandomNumberGenerator {
    var state: UInt64

    mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        var mixed = (state ^ (state >> 30)) &* 0xbf58_476d_1ce4_e5b9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94d0_49bb_1331_11eb
        return mixed ^ (mixed >> 31)
    }

    mutating func below(_ limit: Int) -> Int {
        Int.random(in: 0..<limit, using: &self)
    }

    mutating func pick<Element>(_ choices: [Element]) -> Element {
        choices[below(choices.count)]
    }

    mutating func several<Element>(_ make: (inout Generator) -> Element) -> [Element] {
        (0..<below(4)).map { _ in make(&self) }
    }

    mutating func string() -> String {
        let pieces = [
            "$", "$bytes", "$float", "00", "NaN", "\"", "\\", "/", "\n", "\0", "\t\r\u{8}\u{c}\u{1f}", "\u{feff}", "\u{301}", "e",
            "🦊", "\u{2028}",
        ]
        return several { $0.pick(pieces) }.joined()
    }

    mutating func int() -> Int64 {
        pick([0, 1, -1, .min, .max, (1 << 53) + 1, Int64(truncatingIfNeeded: next())])
    }

    mutating func double() -> Double {
        let edges: [Double] = [2, -0.0, 0.1, 1e15, 1e16, 1e21, .nan, .infinity, -.infinity, .leastNonzeroMagnitude]
        let ordinary = Double.random(in: -1...1, using: &self) * pow(10, Double(below(40) - 20))
        return pick([pick(edges), ordinary, Double(bitPattern: next())])
    }

    mutating func data() -> Data {
        Data(several { UInt8(truncatingIfNeeded: $0.next()) })
    }

    mutating func value(depth: Int) -> AnyValue {
        switch below(depth > 0 ? 10 : 7) {
        case 0: pick([.null, .bool(true), .bool(false)])
        case 1: .int(int())
        case 2, 3: .double(double())
        case 4: .string(string())
        case 5: .data(data())
        case 6: .dictionary([pick(["", "$", "$$"]) + pick(["$bytes", "$float"]): .string(pick(["00", "0", "FF", "", "NaN"]))])
        case 7: .array(several { $0.value(depth: depth - 1) })
        default: .dictionary(Dictionary(several { ($0.string(), $0.value(depth: depth - 1)) }) { first, _ in first })
        }
    }
}
