public import Contracts

extension Submission {
    /// The apps as an order contains them.
    ///
    /// - Parameter nodes: the members, to find preferred nodes by name.
    /// - Throws: `Problem` that names the wrong app.
    public static func apps(_ submissions: [Submission], nodes: [(name: String, id: NodeID)]) throws(Problem)
        -> [SubmittedApp]
    {
        guard (1...Transaction.submissionLimit).contains(submissions.count) else {
            throw Problem(
                400, "bad-submission",
                "\(submissions.count) apps in one submission; 1 to \(Transaction.submissionLimit) are allowed")
        }
        var apps: [SubmittedApp] = []
        var names: Set<String> = []
        for submission in submissions {
            let name = submission.specification.name
            do {
                _ = try AppSpecification(encoded: submission.specification.encoded)
            } catch {
                throw Problem(400, "bad-app", "the app \"\(name.prefix(80))\": \(error)")
            }
            guard names.insert(name).inserted else {
                throw Problem(400, "bad-submission", "the app \"\(name)\" is there twice")
            }
            let node = try node(submission.on, nodes)
            apps.append(
                SubmittedApp(
                    specification: submission.specification, preferredNode: node,
                    hasImageVolumes: submission.hasImageVolumes == true))
        }
        return apps
    }

    private static func node(_ name: String?, _ nodes: [(name: String, id: NodeID)]) throws(Problem) -> NodeID? {
        guard let name else { return nil }
        guard let node = nodes.first(where: { $0.name == name }) else {
            let names = nodes.map(\.name).sorted().joined(separator: ", ")
            throw Problem(404, "unknown-node", "no node is named \"\(name.prefix(80))\": there are \(names)")
        }
        return node.id
    }
}

extension SiteState {
    /// - Throws: `Problem` if an order for these apps would be refused, other than for a move that it can wait for.
    public func check(_ submissions: [Submission], afterRemovalOf removed: [String]) throws(Problem) {
        let submitted = try Submission.apps(submissions, nodes: members.map { (name: $0.name, id: $0.id) })
        var state = self
        for name in removed { Order.Action.remove(app: name).rule.apply(&state) }
        do throws(Refusal) {
            try check(formatOf: Order(genesis: genesis, sequence: 1, action: .submit(submitted)))
            try state.check(submitted)
        } catch {
            if error.reason != .appMoving { throw Problem(error) }
        }
    }
}
