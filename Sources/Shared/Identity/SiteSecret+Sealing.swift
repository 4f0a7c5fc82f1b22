public import Contracts

/// Hides the settings that only the device which starts an app needs. A witness has the chain, and not the secret.
extension SiteSecret {
    /// Settings that are encrypted together, so that versions of an app can be compared without the secret.
    private struct Part: Sendable {
        let name: String
        let copy: @Sendable (_ from: AppSpecification, _ to: inout AppSpecification) -> Void

        init<Value>(_ name: String, _ path: any WritableKeyPath<AppSpecification, Value> & Sendable) {
            self.init(name) { $1[keyPath: path] = $0[keyPath: path] }
        }

        init(_ name: String, copy: @escaping @Sendable (AppSpecification, inout AppSpecification) -> Void) {
            self.name = name
            self.copy = copy
        }
    }

    private static let parts = [
        Part("entrypoint", \.entrypoint), Part("command", \.command), Part("environment", \.environment),
        Part("user", \.user), Part("workingDirectory", \.workingDirectory),
        Part("labels") { from, to in
            let own = to.labels.filter { isOfPoise(label: $0.key) }
            to.labels = own.merging(from.labels.filter { !isOfPoise(label: $0.key) }) { $1 }
        },
        Part("healthCheck", \.healthCheck),
        Part("options") { from, to in
            (to.options.hosts, to.options.kernelSettings) = (from.options.hosts, from.options.kernelSettings)
            (to.options.limits, to.options.groups) = (from.options.limits, from.options.groups)
        },
    ]

    /// The rules of the chain read these labels.
    private static func isOfPoise(label: String) -> Bool {
        label.hasPrefix("poise.") || label.hasPrefix("org.poise.") || label == AppSpecification.projectLabel
    }

    private static let blank = AppSpecification(name: "a", image: "")

    /// The app with its private settings in ``AppSpecification/sealed``. The cluster must have format 6.
    public func seal(_ app: AppSpecification) -> AppSpecification {
        guard app.sealed == nil else { return app }
        var rest = app
        let sealed = Self.parts.compactMap { part -> SealedSetting? in
            var holder = Self.blank
            part.copy(app, &holder)
            guard holder != Self.blank else { return nil }
            part.copy(Self.blank, &rest)
            return SealedSetting(name: part.name, bytes: encrypt(holder.encoded, Self.context(part.name, of: app)))
        }
        // The rules ask whether an app has a check of its own. The first word is CMD, CMD-SHELL or NONE.
        rest.healthCheck = app.healthCheck
        rest.healthCheck?.test = Array(app.healthCheck?.test.prefix(1) ?? [])
        rest.sealed = sealed.isEmpty ? nil : sealed
        return rest
    }

    /// - Returns: nil if a setting was sealed with another secret, for another app, or by a later version.
    func unseal(_ app: AppSpecification) -> AppSpecification? {
        var whole = app
        whole.sealed = nil
        for setting in app.sealed ?? [] {
            guard let part = Self.parts.first(where: { $0.name == setting.name }),
                let bytes = decrypt(setting.content.bytes, Self.context(part.name, of: app)),
                let holder = try? AppSpecification(encoded: bytes)
            else { return nil }
            part.copy(holder, &whole)
        }
        return whole
    }

    private static func context(_ part: String, of app: AppSpecification) -> String {
        "\(app.familyName)/sealed/\(part)"
    }
}
