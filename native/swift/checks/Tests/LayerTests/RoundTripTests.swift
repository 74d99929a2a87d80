import Foundation
import XCTest

@testable import SyncDaemon

private struct Record: Codable, Equatable {
    enum Figure: Codable, Hashable {
        case dot
        case line(length: Int64, label: String?)
    }

    var optionals: [Int64?]
    var figures: Set<Figure>
    var dates: [Int64: Date]
    var files: [String: Data]
    var span: Range<Int>
    var ratio: Float
    var children: [Record]

    init(_ generator: inout Generator, depth: Int) {
        optionals = generator.several { $0.pick([nil, $0.int()]) }
        figures = Set(generator.several { $0.pick([.dot, .line(length: $0.int(), label: $0.pick([nil, $0.string()]))]) })
        dates = [generator.int(): Date(timeIntervalSince1970: Double(generator.below(1 << 42)) / 1000)]
        files = [generator.string(): generator.data()]
        span = 0..<generator.below(9)
        ratio = Float.random(in: -1...1, using: &generator)
        children = depth > 0 ? generator.several { Record(&$0, depth: depth - 1) } : []
    }
}

/// The law: a document gives back what was written into it. The values pass through the library, so its JSON is tested too.
final class RoundTripTests: XCTestCase {
    func testUntypedValues() async throws {
        let document = try await startClient().open("values", initial: [String: AnyValue]())
        for seed in 0..<2000 as Range<UInt64> {
            var generator = Generator(state: seed)
            let value = generator.value(depth: 3)
            // A new key keeps the write from being skipped for an equal number of the other kind.
            try document.update(undoable: false) { $0 = ["\(seed)": value] }
            let read = try XCTUnwrap(document.get()["\(seed)"])
            // `==` would miss a change of a string's normal form, and fail for NaN.
            XCTAssert(JSON.text(of: read).utf8.elementsEqual(JSON.text(of: value).utf8), "seed \(seed): \(read) for \(value)")
        }
    }

    func testTypedValues() async throws {
        let document = try await startClient().open("records", initial: [String: Record]())
        for seed in 0..<200 as Range<UInt64> {
            var generator = Generator(state: seed)
            let record = Record(&generator, depth: 2)
            try document.update(undoable: false) { $0["record"] = record }
            XCTAssertEqual(try document.get(), ["record": record], "seed \(seed)")
        }
    }
}
