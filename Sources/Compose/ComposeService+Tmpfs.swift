import Runtime
import YAML

extension ComposeService {
    /// The mount options for `tmpfs` of the long volume syntax. Compose has a plain number as the mode, and sizes such
    /// as `1.5gb`. The kernel reads the mode as octal, and knows neither fractions nor such units. 0 means the default.
    mutating func tmpfsOptions(_ node: YAMLNode) -> [String] {
        var options: [String] = []
        for option in section.settings(node, "tmpfs") {
            switch option.key {
            case "size":
                let bytes = section.value(option.value, "tmpfs.size", ComposeQuantities.sharedMemory) ?? 0
                if bytes > 0 { options.append("size=\(bytes)") }
            case "mode":
                let mode = section.value(option.value, "tmpfs.mode") { text throws(InputError) in
                    guard let mode = ComposeQuantities.mode(text), (0...0o7777).contains(mode) else {
                        throw InputError("`\(text.prefix(40))` is not a mode", "write an octal number, such as 01777")
                    }
                    return mode
                }
                if let mode, mode > 0 { options.append("mode=\(String(mode, radix: 8))") }
            default: section.addUnsupportedKey(option, supported: ["size", "mode"], in: "volumes.tmpfs.")
            }
        }
        return options
    }
}
