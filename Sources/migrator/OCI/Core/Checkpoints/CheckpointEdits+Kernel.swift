/// States that CRIU 4.2 saves correctly, but restores wrongly or not at all. The target edits them, so that also the
/// checkpoints of earlier versions of Poise are restored well.
extension CheckpointEdits {
    /// Keeps the state of a timerfd, in a message of `files.img`. CRIU arms each with the time that was left.
    package static func keepTimer(_ file: inout ProtobufMessage) {
        let (ofTimer, clock, ticks, flags, seconds, nanoseconds, interval) = (12, 4, 5, 6, 7, 8, (9, 10))
        guard let timer = file.bytes(ofTimer).flatMap(ProtobufMessage.init) else { return }
        func number(_ field: Int) -> UInt64 { timer.longNumber(field) ?? 0 }
        let isArmed = number(seconds) != 0 || number(nanoseconds) != 0
        // A periodic timer that is due has no time left until it is read, and would be disarmed by that value.
        if !isArmed, number(ticks) > 0 {
            file.set([ofTimer, seconds], .number(number(interval.0)))
            file.set([ofTimer, nanoseconds], .number(number(interval.1)))
        }
        // To an absolute timer CRIU adds the clock's whole seconds. That arms a disarmed one, and lets others expire up
        // to a second early. Only one that follows changes of the time of day has to stay absolute.
        let timesOfDay: [UInt64] = [0, 8]
        if !isArmed || !timesOfDay.contains(number(clock)) { file.set([ofTimer, flags], .number(0)) }
    }

    /// Makes the window of a TCP connection one that the kernel takes back. A receiver with a full buffer may have got
    /// a window update from beyond its own window, and a restore must not name that sequence number.
    ///
    /// - Parameter stream: a file `tcp-stream-….img`: two magic numbers, one message, and the bytes of both queues.
    /// - Returns: nil if it needs no change.
    package static func clampingWindow(ofStream stream: [UInt8]) -> [UInt8]? {
        let (nextReceived, lastUpdate, window) = (2, 13, 16)
        let end = min(stream.count, 12 + Int(stream.native(at: 8, as: UInt32.self)))
        guard var image = CheckpointImage(Array(stream[..<end])), let entry = image.messages.first,
            let next = entry.number(nextReceived), let update = entry.number(lastUpdate),
            let size = entry.number(window),
            Int32(bitPattern: update &- (next &+ size)) > 0
        else { return nil }
        image.messages[0].set([lastUpdate], .number(UInt64(next &+ size)))
        return image.encoded + stream[end...]
    }
}
