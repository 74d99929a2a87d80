/// What the decoders of one value share.
final class Reading {
    private var hidden: [Hidden] = []
    private var knownDefaults: [ObjectIdentifier: [String: AnyValue]] = [:]

    /// Also returns the fields and elements that were left out.
    static func read<Content: Decodable>(_ type: Content.Type, from value: AnyValue) throws -> (value: Content, hidden: [Hidden]) {
        var fields = UnfitFields(of: value)
        while true {
            let reading = Reading()
            do {
                let content = try ValueDecoder(value: fields.rest, codingPath: [], reading: reading).decode(type)
                return (content, fields.hidden + reading.hidden)
            } catch {
                try fields.leaveOut(causeOf: error)
            }
        }
    }

    /// A type's defaults are encoded once, however many records it has.
    func defaults(of type: any HasDefaults.Type) throws -> [String: AnyValue] {
        if let known = knownDefaults[ObjectIdentifier(type)] { return known }
        guard case .dictionary(var entries) = try AnyValue(encoding: type.defaults) else { return [:] }
        entries["id"] = nil
        knownDefaults[ObjectIdentifier(type)] = entries
        return entries
    }

    /// Reads one element of a collection, or notes it as hidden.
    fileprivate func fitting<Element>(_ value: AnyValue, _ read: () throws -> Element) -> Element? {
        let earlier = hidden.count
        do {
            return try read()
        } catch {
            // What was hidden inside the element is now hidden as a part of it.
            hidden.removeSubrange(earlier...)
            hidden.append(Hidden(value: value, reason: explanation(of: error)))
            return nil
        }
    }
}

/// A collection that leaves out the elements which do not fit.
protocol LenientCollection {
    static var emptyValue: AnyValue { get }

    init(fitting decoder: ValueDecoder) throws
}

extension Array: LenientCollection where Element: Decodable {
    static var emptyValue: AnyValue { .array([]) }

    init(fitting decoder: ValueDecoder) throws {
        self = try decoder.elements().enumerated().compactMap { index, element in
            decoder.reading.fitting(element) { try decoder.child(element, at: PathKey(intValue: index)).decode(Element.self) }
        }
    }
}

extension Set: LenientCollection where Element: Decodable {
    static var emptyValue: AnyValue { .array([]) }

    init(fitting decoder: ValueDecoder) throws {
        self.init(try [Element](fitting: decoder))
    }
}

extension Dictionary: LenientCollection where Key: Decodable, Value: Decodable {
    static var emptyValue: AnyValue { .dictionary([:]) }

    init(fitting decoder: ValueDecoder) throws {
        self.init()
        // The order is that of the hidden entries, which should not differ between readings.
        for (name, entry) in try decoder.entries().sorted(by: { $0.key < $1.key }) {
            let place = PathKey(stringValue: name)
            let pair = decoder.reading.fitting(entry) {
                (key: try Self.key(place, decoder), value: try decoder.child(entry, at: place).decode(Value.self))
            }
            if let pair { updateValue(pair.value, forKey: pair.key) }
        }
    }

    private static func key(_ name: PathKey, _ decoder: ValueDecoder) throws -> Key {
        do {
            return try decoder.child(.string(name.stringValue), at: name).decode(Key.self)
        } catch {
            guard let number = Int64(name.stringValue) else { throw error }
            return try decoder.child(.int(number), at: name).decode(Key.self)
        }
    }
}
