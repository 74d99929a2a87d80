import Foundation

/// Converts dates as the npm package does.
///
/// Foundation's formatters cut off a millisecond that a double holds inexactly, and change to the Julian calendar before 1582.
enum Timestamp {
    private static let millisecondsPerDay: Int64 = 86_400_000
    /// RFC 3339 has four digits for the year.
    private static let range = Double(days(0, 1, 1) * millisecondsPerDay)..<Double(days(10_000, 1, 1) * millisecondsPerDay)

    static func milliseconds(of date: Date) throws -> Int64 {
        let milliseconds = (date.timeIntervalSince1970 * 1000).rounded()
        guard range.contains(milliseconds) else { throw SyncError(.invalid, "a date must be in the years 0 to 9999") }
        return Int64(milliseconds)
    }

    static func date(milliseconds: Double) -> Date? {
        range.contains(milliseconds) ? Date(timeIntervalSince1970: milliseconds / 1000) : nil
    }

    /// Writes what JavaScript's `toISOString` does.
    static func text(of date: Date) throws -> String {
        // Counting from the year 0 keeps the remainder positive.
        let sinceYearZero = try milliseconds(of: date) - Int64(range.lowerBound)
        let time = sinceYearZero % millisecondsPerDay
        let today = sinceYearZero / millisecondsPerDay + days(0, 1, 1)

        // No year is longer than 366 days, so the search starts at or before the right one.
        var year = sinceYearZero / millisecondsPerDay / 366
        while days(year + 1, 1, 1) <= today { year += 1 }
        var month: Int64 = 1
        while days(year, month + 1, 1) <= today { month += 1 }
        let day = today - days(year, month, 1) + 1

        let clock = [time / 3_600_000, time / 60_000 % 60, time / 1000 % 60].map { padded($0, 2) }.joined(separator: ":")
        return "\(padded(year, 4))-\(padded(month, 2))-\(padded(day, 2))T\(clock).\(padded(time % 1000, 3))Z"
    }

    /// Reads a time of RFC 3339, or a day.
    static func date(text: String) -> Date? {
        var rest = text.uppercased().utf8[...]
        func skip(_ symbol: UnicodeScalar) -> Bool {
            guard rest.first == UInt8(ascii: symbol) else { return false }
            rest.removeFirst()
            return true
        }
        func digits() -> [Int64] {
            let run = rest.prefix { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
            rest.removeFirst(run.count)
            return run.map { Int64($0 - UInt8(ascii: "0")) }
        }
        func number(_ allowed: ClosedRange<Int64>, width: Int = 2) -> Int64? {
            let run = digits()
            return run.count == width && allowed.contains(decimal(run)) ? decimal(run) : nil
        }
        func minutes() -> Int64? {
            guard let hour = number(0...23), skip(":"), let minute = number(0...59) else { return nil }
            return 60 * hour + minute
        }

        guard let year = number(0...9999, width: 4), skip("-"), let month = number(1...12), skip("-") else { return nil }
        guard let day = number(1...days(year, month + 1, 1) - days(year, month, 1)) else { return nil }
        var time = days(year, month, day) * millisecondsPerDay
        if rest.isEmpty { return date(milliseconds: Double(time)) }

        guard skip("T") || skip(" "), let minute = minutes(), skip(":"), let second = number(0...59) else { return nil }
        let fraction = skip(".") ? digits() : [0]
        guard !fraction.isEmpty else { return nil }
        time += 60_000 * minute + 1000 * second
        time += decimal((fraction + [0, 0]).prefix(3))

        if !skip("Z") {
            let isAhead = skip("+")
            guard isAhead || skip("-"), let offset = minutes() else { return nil }
            time += isAhead ? -60_000 * offset : 60_000 * offset
        }
        return rest.isEmpty ? date(milliseconds: Double(time)) : nil
    }

    /// The days since 1970 in the Gregorian calendar. Month 13 is the January of the next year.
    private static func days(_ year: Int64, _ month: Int64, _ day: Int64) -> Int64 {
        // A year that begins in March has its leap day at the end. One more cycle of 400 years keeps its number positive.
        let years = year + 400 - (month <= 2 ? 1 : 0)
        let leapDays = years / 4 - years / 100 + years / 400
        let monthsSinceMarch = (month + 9) % 12
        let dayOfYear = (153 * monthsSinceMarch + 2) / 5 + day - 1
        let daysBefore1970: Int64 = 865_565
        return 365 * years + leapDays + dayOfYear - daysBefore1970
    }

    private static func decimal(_ digits: some Sequence<Int64>) -> Int64 {
        digits.reduce(0) { 10 * $0 + $1 }
    }

    private static func padded(_ number: Int64, _ width: Int) -> String {
        String("000\(number)".suffix(width))
    }
}
