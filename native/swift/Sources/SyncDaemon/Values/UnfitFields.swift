/// The fields that have been taken out of a stored value, because they do not fit their type.
///
/// A reading that fails is repeated without the field at fault, which then reads like any absent key. Giving a default at once would
/// mislead a hand-written `init(from:)` that tries several types in turn. A collection hides its own elements, so no failure from
/// inside one gets here.
struct UnfitFields {
    private var fields: [(keys: [String], hidden: Hidden)] = []
    private let stored: AnyValue
    private(set) var rest: AnyValue

    var hidden: [Hidden] { fields.map(\.hidden) }

    init(of stored: AnyValue) {
        self.stored = stored
        rest = stored
    }

    /// Takes out the innermost field around the place of an error, or throws if there is none.
    mutating func leaveOut(causeOf error: any Error) throws {
        let place = context(of: error)?.codingPath.map(\.stringValue) ?? []
        // A field that fails again without its value has no default. The record around it goes next, for the first reason.
        let earlier = fields.first { $0.keys == place }
        let reason = earlier?.hidden.reason ?? explanation(of: error)
        let keys = Array(place.prefix(rest.values(along: place).count))
        guard let value = stored.values(along: keys).last else {
            throw SyncError(.invalid, "the document does not fit the app's type: \(reason)")
        }
        // The field is listed as a whole, without what was left out inside it.
        fields.removeAll { $0.keys.starts(with: keys) }
        fields.append((keys, Hidden(value: value, reason: reason)))
        rest = rest.without(keys[...])
    }
}

extension AnyValue {
    /// The value under each of these keys in turn, up to a list or an absent key.
    fileprivate func values(along keys: [String]) -> [AnyValue] {
        var values: [AnyValue] = []
        for key in keys {
            guard case .dictionary(let entries) = values.last ?? self, let entry = entries[key] else { break }
            values.append(entry)
        }
        return values
    }

    fileprivate func without(_ keys: ArraySlice<String>) -> AnyValue {
        guard case .dictionary(var entries) = self, let key = keys.first else { return self }
        entries[key] = keys.count == 1 ? nil : entries[key]?.without(keys.dropFirst())
        return .dictionary(entries)
    }
}
