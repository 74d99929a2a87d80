import Foundation
import XCTest

@testable import SyncDaemon

private enum Color: String, Codable {
    case red, blue
}

private struct Pen: Codable, Equatable {
    var color: Color
    var width: Int
}

private struct Window: HasDefaults, Equatable {
    static let defaults = Window()

    var color = Color.red
    var zoom = 1
}

private struct Settings: HasDefaults, Equatable {
    static let defaults = Settings()

    var recent: [Window] = []
    var pen: Pen?
    var window = Window()
    var title = "untitled"
}

final class UnfitFieldTests: XCTestCase {
    func testItReadsAsItsDefaultOrNilAndIsKept() async throws {
        let stored = #"{"pen":"none","title":null,"window":{"color":"green","zoom":2}}"#
        let wide = try await startClient().open("settings", initial: JSON.parse(stored))
        let settings = try wide.at("", as: Settings.self)
        XCTAssertEqual(try settings.get(), Settings(window: Window(zoom: 2)))
        XCTAssertEqual(try settings.hidden().map(\.value), [.string("none"), .string("green"), .null])

        try settings.update { $0.window.zoom = 3 }
        XCTAssertEqual(try JSON.encode(wide.get()), stored.replacingOccurrences(of: "2", with: "3"))
        try settings.update { $0.window.color = .blue }
        XCTAssertEqual(try settings.get().window, Window(color: .blue, zoom: 3))
    }

    func testWithoutDefaultsItReadsAsEmpty() throws {
        let (pen, hidden) = try Reading.read(Pen.self, from: JSON.parse(#"{"color":"red","width":"x"}"#))
        XCTAssertEqual(pen, Pen(color: .red, width: 0))
        XCTAssertEqual(hidden, [Hidden(value: .string("x"), reason: #"expected Int, but found "x" at /width"#)])
    }

    func testWithNeitherItMakesItsRecordUnfit() throws {
        let pen = try JSON.parse(#"{"color":7,"width":2}"#)
        let (settings, hidden) = try Reading.read(Settings.self, from: .dictionary(["pen": pen]))
        XCTAssertEqual(settings, Settings())
        XCTAssertEqual(hidden, [Hidden(value: pen, reason: "expected String, but found 7 at /pen/color")])
        assertFails(.invalid, naming: "found 7 at /color") { try pen.decode(Pen.self) }
    }

    func testInsideAnElementItHidesAllOfThatOnce() throws {
        let value = try JSON.parse(#"{"recent":[{"zoom":"x"},{"zoom":2}],"title":7}"#)
        let (settings, hidden) = try Reading.read(Settings.self, from: value)
        XCTAssertEqual(settings, Settings(recent: [Window(zoom: 2)]))
        XCTAssertEqual(hidden.map { JSON.text(of: $0.value) }, ["7", #"{"zoom":"x"}"#])
    }

    func testAnInitializerCanTrySeveralTypesAndThrowItsOwnError() throws {
        struct Refusal: Error {}
        struct Zoom: Decodable {
            let text: String

            init(from decoder: any Decoder) throws {
                let container = try decoder.singleValueContainer()
                if let window = try? container.decode(Window.self) {
                    text = "\(window.zoom) times"
                } else if let named = try? container.decode([String: String].self)["zoom"] {
                    text = named
                } else {
                    throw Refusal()
                }
            }
        }
        struct Views: Decodable {
            var first: Zoom?, second: Zoom?
        }
        let (views, hidden) = try Reading.read(Views.self, from: JSON.parse(#"{"first":{"zoom":"fit"},"second":7}"#))
        XCTAssertEqual([views.first?.text, views.second?.text], ["fit", nil])
        XCTAssertEqual(hidden, [Hidden(value: .int(7), reason: "Refusal() at /second")])
    }
}
