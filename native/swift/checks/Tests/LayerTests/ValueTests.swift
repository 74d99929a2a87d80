import Foundation
import XCTest

@testable import SyncDaemon

private struct Card: HasDefaults, Equatable {
    static let defaults = Card(id: "default")

    var id: String
    var pinned = false
    var label: String? = "new"
    var votes: [Int] = []
}

final class ValueTests: XCTestCase {
    func testScalarsHaveTheFormOfTheOtherLanguages() throws {
        let uuid = try XCTUnwrap(UUID(uuidString: "E621E1F8-C36C-495A-93FC-0C247A3E6E5F"))
        let cases: [(any Encodable, String)] = [
            (2.0, "2.0"), (Float(0.5), "0.5"), (Int64.min, "-9223372036854775808"), (UInt8(7), "7"), (true, "true"),
            (Double.nan, #"{"$float":"NaN"}"#), (Data([1, 255]), #"{"$bytes":"01ff"}"#),
            (uuid, #""e621e1f8-c36c-495a-93fc-0c247a3e6e5f""#), (URL(string: "app://a/b?c"), #""app://a/b?c""#),
            (["$bytes": "00"], #"{"$$bytes":"00"}"#), (["$$float": "NaN"], #"{"$$$float":"NaN"}"#),
            (["$bytes": "0G"], #"{"$bytes":"0G"}"#), (Set(["c", "a", "d", "b", "e"]), #"["a","b","c","d","e"]"#),
            ([1: [uuid: 2]], #"{"1":{"e621e1f8-c36c-495a-93fc-0c247a3e6e5f":2}}"#),
        ]
        for (value, text) in cases { XCTAssertEqual(try JSON.encode(value), text) }
    }

    func testTextThatIsCutOffIsAnError() {
        let text = #"{"a":[1.5,true,null,"\u001f\n"],"b":{}}"#
        for length in 0..<text.count { assertFails(.other) { try JSON.parse(String(text.prefix(length))) } }
    }

    func testNilIsWrittenAsNullAndAnAbsentKeyReadsAsNil() throws {
        struct Options: Codable, Equatable {
            var bool: Bool?, date: Date?, double: Double?, int: Int?, small: UInt8?, string: String?
        }
        XCTAssertEqual(
            try JSON.encode(Options()), #"{"bool":null,"date":null,"double":null,"int":null,"small":null,"string":null}"#)
        XCTAssertEqual(try JSON.decode(#"{"unknown":1}"#), Options())
    }

    func testNumbersReadAsEachOtherOnlyWhenNothingIsLost() throws {
        XCTAssertEqual(try JSON.decode(#"[2.0,2.5,true,"2",128,-3,1e300]"#), [2, -3] as [Int8])
        XCTAssertEqual(try JSON.decode("[2,true]"), [2.0])
        XCTAssertEqual(try JSON.decode("[1,0,true]"), [true])
        XCTAssertEqual(try JSON.decode("[1e19,-1,1]"), [1] as [UInt64])
    }

    func testAFloatIsStoredAsItPrints() throws {
        XCTAssertEqual(try JSON.encode([0.1, 16_777_216, -.infinity] as [Float]), #"[0.1,16777216.0,{"$float":"-Infinity"}]"#)
        XCTAssertEqual(try JSON.encode(Float.nan), #"{"$float":"NaN"}"#)
        // The digits of the first are 7.038531e-26, which as a double round to its neighbor.
        for float in [Float(bitPattern: 0x15ae_43fd), 0.1, .greatestFiniteMagnitude, .leastNonzeroMagnitude] {
            XCTAssertEqual(try JSON.decode(JSON.encode(float)), float)
        }
    }

    func testADecimalIsStoredAsItsDigits() throws {
        for text in ["0", "0.1", "-19.99", "1200", "12345678901234567890.123456789012345678"] {
            let decimal = try XCTUnwrap(Decimal(string: text))
            XCTAssertEqual(try AnyValue(encoding: decimal), .string(text))
            XCTAssertEqual(try AnyValue.string(text).decode(Decimal.self), decimal)
        }
        for decimal in [Decimal.greatestFiniteMagnitude, Decimal(sign: .minus, exponent: -128, significand: 1)] {
            XCTAssertEqual(try AnyValue(encoding: decimal).decode(Decimal.self), decimal)
        }
        XCTAssert(try AnyValue(encoding: Decimal.nan).decode(Decimal.self).isNaN)
    }

    func testADecimalIsReadOnlyWhenNothingIsLost() throws {
        let read: [Decimal] = try JSON.decode(#"["1.50","1E+3","25E-3",0.1,9007199254740993]"#)
        XCTAssertEqual(read.map(\.description), ["1.5", "1000", "0.025", "0.1", "9007199254740993"])
        for text in ["", "-", "12 euros", "1,5", "0x10", "Infinity", "1e999", "0." + String(repeating: "7", count: 50)] {
            assertFails(.invalid, naming: "expected Decimal") { try AnyValue.string(text).decode(Decimal.self) }
        }
    }

    func testAValueThatNoDocumentCanHoldIsInvalid() {
        final class Loop: Encodable {
            var next: Loop?
        }
        let loop = Loop()
        loop.next = loop
        assertFails(.invalid, naming: "contains itself") { try JSON.encode(loop) }
        assertFails(.invalid, naming: "at /big/0") { try JSON.encode(["big": [UInt64.max]]) }
        assertFails(.invalid, naming: "keys") { try JSON.encode([true: 1]) }
        for seconds in [Double.nan, .infinity, 253_402_300_800] {
            assertFails(.invalid, naming: "9999") { try JSON.encode(Date(timeIntervalSince1970: seconds)) }
        }
    }

    func testDatesAreWrittenAsInJavaScript() throws {
        let cases = [
            "0000-01-01T00:00:00.000Z": -62_167_219_200_000, "1500-03-01T00:00:00.000Z": -14_826_672_000_000,
            "1969-12-31T23:59:59.999Z": -1, "2000-02-29T00:00:00.001Z": 951_782_400_001,
            "9999-12-31T23:59:59.999Z": 253_402_300_799_999,
        ]
        for (text, milliseconds) in cases {
            let date = Date(timeIntervalSince1970: Double(milliseconds) / 1000)
            XCTAssertEqual(try AnyValue(encoding: date), .string(text))
            XCTAssertEqual(try AnyValue.string(text).decode(Date.self), date)
        }
    }

    func testDatesAreReadAsInJavaScript() throws {
        let date = Date(timeIntervalSince1970: 1_896_048_000)
        let forms = ["2030-01-31", "2030-01-31t00:00:00z", "2030-01-30 22:30:00-01:30", "2030-01-31T01:00:00.000999999+01:00"]
        for form in forms { XCTAssertEqual(try AnyValue.string(form).decode(Date.self), date) }
        XCTAssertEqual(try JSON.decode("[1896048000000,1896048000000.0,1e300]"), [date, date])

        let wrong = [
            "", "2030-02-29", "2030-13-01", "2030-1-31", "2030-01-31T00:00:00", "2030-01-31T25:00:00Z", "2030-01-31T00:00:00.Z",
            "2030-01-31T00:00:00Z!", "0000-01-01T00:00:00+01:00", "99999999999999999999999-01-01",
        ]
        for form in wrong { assertFails(.invalid) { try AnyValue.string(form).decode(Date.self) } }
    }

    func testEveryMillisecondSurvives() throws {
        var generator = Generator(state: 1)
        for _ in 0..<2000 {
            let milliseconds = Int64.random(in: -62_167_219_200_000...253_402_300_799_999, using: &generator)
            let date = Date(timeIntervalSince1970: Double(milliseconds) / 1000)
            XCTAssertEqual(try AnyValue(encoding: date).decode(Date.self), date)
        }
    }

    func testDefaultsFillAbsentKeysButNeitherNullNorTheID() throws {
        let text = #"[{"id":"a"},{"id":"b","pinned":true,"label":null},{"pinned":true},{"id":"c","pinned":null}]"#
        XCTAssertEqual(try JSON.decode(text), [Card(id: "a"), Card(id: "b", pinned: true, label: nil)])
    }

    func testWithoutDefaultsAnAbsentKeyReadsAsEmpty() throws {
        struct Plain: Codable, Equatable {
            var bool = true, int = 1, small: UInt8 = 1, double = 1.0, float: Float = 1, decimal: Decimal = 1
            var string = "a", data = Data([1]), array = [1], set: Set = [1], dictionary = ["a": 1], optional: Int? = 1
        }
        let empty = Plain(
            bool: false, int: 0, small: 0, double: 0, float: 0, decimal: 0, string: "", data: Data(), array: [], set: [],
            dictionary: [:], optional: nil)
        let (read, hidden) = try Reading.read([Plain].self, from: JSON.parse(#"[{},{"int":null}]"#))
        XCTAssertEqual(read, [empty])
        XCTAssertEqual(hidden.map(\.reason), ["expected Int, but found null at /1/int"])
    }

    func testNoIDAndNoAttachmentIsMadeOfEmptyValues() {
        struct Named: Decodable {
            var id: String
        }
        assertFails(.invalid, naming: "at /id") { try JSON.decode("{}") as Named }
        assertFails(.invalid, naming: "at /hash") { try JSON.decode(#"{"size":1,"type":"a"}"#) as Attachment }
    }

    func testUnfitElementsAreHiddenOnceWithTheirPlace() throws {
        let value = try JSON.parse(#"{"a":[{"id":"a","votes":[1,"x"]},{"id":"b","pinned":3}],"b":7}"#)
        let (cards, hidden) = try Reading.read([String: [Card]].self, from: value)
        XCTAssertEqual(cards, ["a": [Card(id: "a", votes: [1])]])
        XCTAssertEqual(hidden.map { JSON.text(of: $0.value) }, [#""x""#, #"{"id":"b","pinned":3}"#, "7"])
        XCTAssertEqual(hidden[1].reason, "expected Bool, but found 3 at /a/1/pinned")
        XCTAssertEqual(try JSON.decode(#"[1,"x",1]"#), Set([1]))

        struct Nested: Decodable {
            var first: [Int], second: Date
        }
        XCTAssertEqual(try Reading.read([Nested].self, from: JSON.parse(#"[{"first":["x"]}]"#)).hidden.count, 1)
    }

    func testEachElementIsDecodedOnceHoweverManyAreUnfit() throws {
        struct Counted: Decodable {
            nonisolated(unsafe) static var attempts = 0

            init(from decoder: any Decoder) throws {
                Self.attempts += 1
                _ = try Int(from: decoder)
            }
        }
        let elements = AnyValue.array((0..<1000).map { $0.isMultiple(of: 2) ? .int($0) : .null })
        let (fit, hidden) = try Reading.read([Counted].self, from: elements)
        XCTAssertEqual([fit.count, hidden.count, Counted.attempts], [500, 500, 1000])
    }
}
