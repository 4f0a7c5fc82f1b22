import Contracts
import Transport

/// What an app itself offers to clients of the Web of Things: the Thing Description in the file of its label `poise.thing`, or a part of one.
struct AppOffer {
    private let fields: [String: Document]
    /// Where addresses without a host lead: the app's first published port, which all devices have.
    private let base: String?

    /// - Parameter site: the address of this device's page.
    /// - Returns: nil if the app offers nothing.
    init?(_ app: AppSpecification, site: String) {
        guard let text = app.labels[AppSpecification.thingLabel],
            case .map(let fields)? = try? JSON.decode(Document.self, from: Array(text.utf8))
        else { return nil }
        self.fields = fields
        let host = site.dropFirst("https://".count).prefix { $0 != "/" }
        let name = host.hasPrefix("[") ? host.prefix { $0 != "]" } + "]" : host.prefix { $0 != ":" }
        base = app.ports.first { $0.transport == "tcp" && $0.address?.isLoopback != true }.map {
            "http://\($0.address?.description ?? String(name)):\($0.published)"
        }
    }

    /// Adds it to Poise's own description of the app, which says who the app is, and how Poise is asked.
    func completing(_ description: Document) -> Document {
        var all = description
        for (name, value) in fields {
            switch name {
            case "id", "base", "security": break
            case "properties", "actions", "events", "securityDefinitions":
                guard case .map(let new) = value else { break }
                var merged = all[name] ?? .map([:])
                for (key, entry) in new { merged[key] = name == "securityDefinitions" ? entry : completed(entry) }
                all[name] = merged
            case "@context", "@type": all[name] = .list((all[name]?.elements ?? []) + value.elements)
            default: all[name] = value
            }
        }
        if fields["security"] == nil { all["securityDefinitions"]?["open"] = ["scheme": "nosec"] }
        return all
    }

    /// Each form says where it leads, and how the app checks its clients.
    private func completed(_ affordance: Document) -> Document {
        var affordance = affordance
        let forms = (affordance["forms"]?.elements ?? []).map { form in
            var form = form
            if case .text(let address)? = form["href"], !address.contains("://"), let base = ownBase ?? base {
                form["href"] = .text(base + (address.hasPrefix("/") ? "" : "/") + address)
            }
            if form["security"] == nil { form["security"] = fields["security"] ?? "open" }
            return form
        }
        affordance["forms"] = .list(forms)
        return affordance
    }

    private var ownBase: String? {
        guard case .text(let text)? = fields["base"] else { return nil }
        return text.hasSuffix("/") ? String(text.dropLast()) : text
    }
}
