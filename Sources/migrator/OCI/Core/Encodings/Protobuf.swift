/// The fields of a message in the encoding of Protocol Buffers.
package struct ProtobufMessage: Equatable, Sendable {
    package enum Value: Equatable, Sendable {
        case number(UInt64)
        case bytes(ArraySlice<UInt8>)
        /// Of four or eight bytes.
        case fixed(ArraySlice<UInt8>)

        package static func text(_ text: String) -> Value { .bytes(text.rawBytes[...]) }
    }

    private struct Field: Equatable {
        var number: Int
        var value: Value
    }

    private var fields: [Field] = []

    package init(fields: KeyValuePairs<Int, Value>) { self.fields = fields.map { Field(number: $0, value: $1) } }

    /// - Returns: nil if it is damaged.
    package init?(_ bytes: ArraySlice<UInt8>) {
        var rest = bytes
        while !rest.isEmpty {
            guard let key = Self.number(&rest) else { return nil }
            let value: Value
            switch key & 7 {
            case 0:
                guard let number = Self.number(&rest) else { return nil }
                value = .number(number)
            case 1, 2, 5:
                let length = key & 7 == 2 ? Self.number(&rest) : key & 7 == 1 ? 8 : 4
                guard let length, length <= UInt64(rest.count) else { return nil }
                value = key & 7 == 2 ? .bytes(rest.prefix(Int(length))) : .fixed(rest.prefix(Int(length)))
                rest = rest.dropFirst(Int(length))
            default: return nil
            }
            fields.append(Field(number: Int(key >> 3 & 0x1FFF_FFFF), value: value))
        }
    }

    private static func number(_ rest: inout ArraySlice<UInt8>) -> UInt64? {
        var value: UInt64 = 0
        for shift in stride(from: UInt64(0), to: 70, by: 7) {
            guard let byte = rest.popFirst() else { return nil }
            value |= UInt64(byte & 0x7F) << shift
            if byte & 0x80 == 0 { return value }
        }
        return nil
    }

    /// The field's value; nil unless it is there once. CRIU would merge repeated ones.
    private func value(_ field: Int) -> Value? {
        guard let first = fields.firstIndex(where: { $0.number == field }) else { return nil }
        return fields[(first + 1)...].contains { $0.number == field } ? nil : fields[first].value
    }

    package func bytes(_ field: Int) -> ArraySlice<UInt8>? {
        if case .bytes(let bytes)? = value(field) { bytes } else { nil }
    }

    /// Of 32 bits, as CRIU would leave out the others.
    package func number(_ field: Int) -> UInt32? { longNumber(field).flatMap(UInt32.init(exactly:)) }

    package func longNumber(_ field: Int) -> UInt64? {
        if case .number(let number)? = value(field) { number } else { nil }
    }

    /// All messages of a repeated field; nil if one is damaged.
    package func messages(_ field: Int) -> [ProtobufMessage]? {
        let found = fields.filter { $0.number == field }
        let messages = found.compactMap { if case .bytes(let bytes) = $0.value { ProtobufMessage(bytes) } else { nil } }
        return messages.count == found.count ? messages : nil
    }

    package func has(_ field: Int) -> Bool { fields.contains { $0.number == field } }

    // MARK: Changes

    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        func add(_ number: UInt64) {
            var rest = number
            while rest > 127 {
                bytes.append(UInt8(rest & 127) | 128)
                rest >>= 7
            }
            bytes.append(UInt8(rest))
        }
        for field in fields {
            let key = UInt64(field.number) << 3
            switch field.value {
            case .number(let number): [key, number].forEach(add)
            case .bytes(let content):
                [key | 2, UInt64(content.count)].forEach(add)
                bytes += content
            case .fixed(let content):
                add(key | (content.count == 8 ? 1 : 5))
                bytes += content
            }
        }
        return bytes
    }

    /// Replaces a field, however often it is there.
    ///
    /// - Parameters:
    ///   - path: the field's number follows those of the messages that it is in. A message that is missing stays so.
    ///   - value: nil removes it.
    package mutating func set(_ path: [Int], _ value: Value?) {
        guard let field = path.first else { return }
        guard path.count > 1 else {
            let place = fields.firstIndex { $0.number == field } ?? fields.count
            fields.removeAll { $0.number == field }
            if let value { fields.insert(Field(number: field, value: value), at: place) }
            return
        }
        for index in fields.indices where fields[index].number == field {
            guard case .bytes(let bytes) = fields[index].value, var inner = ProtobufMessage(bytes) else { continue }
            inner.set(Array(path.dropFirst()), value)
            fields[index].value = .bytes(inner.encoded[...])
        }
    }

    /// Keeps only the first values of a repeated field.
    package mutating func limit(_ field: Int, to count: Int) {
        var seen = 0
        fields.removeAll { other in
            if other.number == field { seen += 1 }
            return other.number == field && seen > count
        }
    }
}

/// A file that CRIU writes: one or two magic numbers, and then messages with their lengths.
package struct CheckpointImage: Equatable, Sendable {
    package var magic: [UInt8]
    package var messages: [ProtobufMessage] = []

    package init(magic: [UInt8], messages: [ProtobufMessage]) { (self.magic, self.messages) = (magic, messages) }

    /// - Returns: nil if it is damaged.
    package init?(_ bytes: [UInt8], magicSize: Int = 8) {
        magic = Array(bytes.prefix(magicSize))
        var rest = bytes.dropFirst(magicSize)
        while !rest.isEmpty {
            let length = Int(rest.native(at: 0, as: UInt32.self))
            guard rest.count >= 4 + length, let message = ProtobufMessage(rest.dropFirst(4).prefix(length)) else {
                return nil
            }
            messages.append(message)
            rest = rest.dropFirst(4 + length)
        }
    }

    package var encoded: [UInt8] { magic + messages.map(\.encoded).flatMap { UInt32($0.count).nativeBytes + $0 } }
}
