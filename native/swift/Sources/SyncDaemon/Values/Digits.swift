// Keeps the decimal digits of the numbers that a document has no type for.
import Foundation

extension Double {
    /// The number that a float prints as. A plain conversion would store 0.1 as 0.10000000149011612.
    init(digitsOf float: Float) {
        let short = Double(float.description) ?? .nan
        // Reading rounds the digits twice, to a double and then to a float, which in rare cases ends at the float's neighbor.
        self = Float(short) == float ? short : Double(float)
    }
}

extension Decimal {
    /// A decimal is stored as its digits, but another app may have written a number.
    static func read(_ value: AnyValue) -> Decimal? {
        switch value {
        case .string(let text): exactly(text)
        case .int(let int): Decimal(int)
        case .double(let double): exactly(String(double))
        default: nil
        }
    }

    private static func exactly(_ text: String) -> Decimal? {
        if text == Decimal.nan.description { return .nan }
        guard let decimal = Decimal(string: text) else { return nil }
        // Foundation ignores whatever follows a number, and drops the digits that it has no room for.
        let printed = decimal.description
        let isExact = Double(printed) == Double(text) && significantDigits(printed) == significantDigits(text)
        return isExact ? decimal : nil
    }

    private static func significantDigits(_ text: String) -> String {
        let mantissa = text.prefix { $0 != "e" && $0 != "E" }
        let digits = String(mantissa.filter(\.isNumber))
        return digits.trimmingCharacters(in: ["0"])
    }
}
