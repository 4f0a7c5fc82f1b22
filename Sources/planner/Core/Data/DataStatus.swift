public import Contracts

extension SiteState {
    /// The data that no running app can take to the node on which an app waits for it, with that node.
    var wantedData: [DataRecord: NodeID] {
        var wanted: [DataRecord: NodeID] = [:]
        var goals: [DataRecord: NodeID] = [:]
        let waiting = apps.values.filter { $0.phase == .pending && $0.dependsOnData && !$0.isStopped }
        for app in waiting.sorted(by: { $0.name < $1.name }) {
            guard let (node, places) = gathering(for: app) else { continue }
            // Apps that need the same data on different nodes would send it back and forth. The first one gets it.
            let records = places.compactMap(\.record)
            guard records.allSatisfy({ goals[$0] ?? node == node }) else { continue }
            for record in records { goals[record] = node }
            for place in places where place.node != node && place.carrier == nil {
                guard let record = place.record else { continue }
                // Running apps first take their folders out of it.
                let isBusy = data.records(within: record.name).contains { inner in
                    inner.node == record.node && users(of: inner).contains(where: \.phase.isPlaced)
                }
                if !isBusy { wanted[record] = node }
            }
        }
        return wanted
    }

    /// In ascending order of name.
    public var dataStatuses: [DataStatus] {
        let wanted = wantedData
        // Those that have not started yet are in no record.
        var coming: [DataRecord: [String]] = [:]
        for app in apps.values where !app.phase.isPlaced {
            for record in records(of: app) { coming[record, default: []].append(app.name) }
        }
        let removed = removedUsersByRecord
        return data.ascending.map { record in
            let users = users(of: record)
            let names = Set(users.map(\.name) + (coming[record] ?? []))
            let copies = (users + (removed[record] ?? []).compactMap { removedApps[$0] }).flatMap { app in
                app.copies.filter { nodes[$0.node] != nil && $0.covers(record) }.map { status(of: $0, of: app) }
            }
            return DataStatus(
                name: record.name, node: record.lostWith ?? name(of: record.node), nodeID: record.node,
                generation: record.isConfirmed ? record.generation : 0, apps: names.sorted(),
                formerApps: record.apps.filter { !names.contains($0) },
                isLost: nodes[record.node] == nil && record.networkSource == nil, isTied: isTied(record),
                networkSource: record.networkSource,
                copies: copies.sorted { $0.age < $1.age },
                wantedOn: wanted[record].map { name(of: $0) }, project: record.project, image: record.image,
                savedAt: lastBackup(of: record), anchors: record.anchors.isEmpty ? nil : record.anchors)
        }
    }
}

extension [DataName] {
    /// For people.
    public var listed: String {
        prefix(4).map(\.description).joined(separator: ", ") + (count > 4 ? " and \(count - 4) more" : "")
    }
}
