import Contracts
import Runtime

/// What restricts the nodes that may run an app, for Compose files and command-line options.
package enum AppPlacement {
    /// `node.labels.floor==2`
    package static func addConstraint(_ text: String, _ app: inout AppSpecification) throws(InputError) {
        let constraint: PlacementConstraint
        do { constraint = try PlacementConstraint(parsing: text) } catch {
            throw InputError(error.problem, error.remedy)
        }
        try add(constraint, to: &app)
    }

    /// The label `poise.pin`: the only node that may run the app.
    static func pin(to name: String, _ app: inout AppSpecification) throws(InputError) {
        guard AppSpecification.isValid(name: name) else {
            throw InputError(
                "label `poise.pin` is `\(name.prefix(80))`", "write the name of a node: `poise nodes` lists them")
        }
        try add(PlacementConstraint(.hostname, name), to: &app)
    }

    private static func add(
        _ constraint: PlacementConstraint, to app: inout AppSpecification
    ) throws(InputError) {
        if !app.constraints.contains(constraint) { app.constraints.append(constraint) }
        guard app.constraints.count <= PlacementConstraint.limit else {
            throw InputError("\(app.constraints.count) constraints", "an app has at most \(PlacementConstraint.limit)")
        }
    }

    /// `/dev/x`, `/dev/x:/dev/y` or `/dev/x:/dev/y:rw`
    package static func addDevice(_ text: String, _ app: inout AppSpecification) throws(InputError) {
        let parts = text.split(separator: ":", omittingEmptySubsequences: false).map(String.init)
        guard parts.count <= 3 else {
            throw InputError(
                "device `\(text.prefix(80))` has too many colons",
                "if its own path has colons, write a map with `source` and `target`")
        }
        let device = DeviceMapping(
            source: parts[0], target: parts.count > 1 ? parts[1] : nil, permissions: parts.count > 2 ? parts[2] : "rwm")
        try add(device, text, &app)
    }

    /// - Parameter text: how the device was written, for errors.
    static func add(_ device: DeviceMapping, _ text: String, _ app: inout AppSpecification) throws(InputError) {
        let shown = "device `\(text.prefix(80))`"
        guard DeviceMapping.isValid(source: device.source) else {
            throw InputError("\(shown) is not a path under /dev/", "write /dev/x, /dev/x:/dev/y or /dev/x:/dev/y:rw")
        }
        guard DeviceMapping.isValid(target: device.target) else {
            throw InputError(
                "\(shown) has no absolute path in the container", "write a path without `..`, such as /dev/y")
        }
        guard DeviceMapping.isValid(permissions: device.permissions) else {
            throw InputError(
                "\(shown) has the permissions `\(device.permissions.prefix(20))`",
                "allowed are r, w and m (mknod), each once")
        }
        guard !app.devices.contains(where: { $0.target == device.target }) else {
            throw InputError("two devices have the path `\(device.target)`", "keep one of them")
        }
        app.devices.append(device)
        guard app.devices.count <= DeviceMapping.limit else {
            throw InputError("\(app.devices.count) devices", "an app has at most \(DeviceMapping.limit)")
        }
    }
}
