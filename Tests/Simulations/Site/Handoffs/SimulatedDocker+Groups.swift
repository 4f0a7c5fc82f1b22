import MigratorCore

extension SimulatedDocker {
    /// Does the part of each app, up to the first failure. As on a device, no app is restored unless all can be.
    ///
    /// - Returns: also the app that it has failed for.
    func perform(together operations: [MigratorOperation]) -> (OperationOutcome, cause: String?) {
        if operations.count > 1, mutant != .failedRestoreRuns {
            for case .restore(let handoff) in operations {
                if let failure = restoreFailure(of: handoff.id) { return (failure, handoff.id.app) }
            }
        }
        var last = OperationOutcome.done()
        for operation in operations {
            last = perform(operation)
            guard case .done = last else { return (last, operation.app) }
        }
        return (last, nil)
    }
}
