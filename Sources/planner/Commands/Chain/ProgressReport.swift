/// Shows on standard error every two seconds how far a long command has come.
struct ProgressReport {
    private var next = ContinuousClock.now + .seconds(2)

    mutating func show(_ text: @autoclosure () -> String) {
        guard .now > next else { return }
        Console.show(text())
        next = .now + .seconds(2)
    }
}
