import Testing

@testable import MigratorCore

/// CRIU's errors become one sentence, and it is known which of them may pass.
@Suite struct CheckpointFailureTests {
    @Test func aConnectionThatIsBeingOpenedMayPass() {
        let failure = CheckpointFailure(
            errors: ["(00.012) Error (criu/sk-inet.c:191): inet: In-flight connection (l) for 3a0"],
            message: "exit status 1")
        #expect(failure.isTemporary && failure.reason == "one of its connections is being opened")
    }

    @Test func anUnknownErrorIsShownWithoutItsPosition() {
        let failure = CheckpointFailure(
            errors: [
                "(00.02) Error (criu/files.c:12): Something new", "(00.03) Error (criu/cr-dump.c:1): Dumping FAILED.",
            ],
            message: "exit status 1")
        #expect(failure.cause == .unknown && failure.isLasting)
        #expect(failure.reason == "it does something that CRIU can't take along (Something new)")
    }

    @Test func anUnknownErrorOfARestoreDoesNotBlameTheAppInWords() {
        let errors = ["Error (criu/mount-v2.c:628): Can't stat mountpoint /a"]
        let failure = CheckpointFailure(errors: errors, message: "", isRestore: true)
        #expect(failure.reason == "CRIU can't restore it there (Can't stat mountpoint /a)")
    }

    @Test func anErrorAfterWhichCRIUGoesOnIsNoCause() {
        let failure = CheckpointFailure(
            errors: [
                "(00.001) Error (criu/util.c:1534): rlimit: Can't setup RLIMIT_NOFILE for self: Operation not permitted",
                "(00.235)      1: Error (criu/image.c:635): Unable to open tty-info.img: Permission denied",
            ],
            message: "exit status 1")
        #expect(failure.reason.hasSuffix("(Unable to open tty-info.img: Permission denied)"))
    }

    @Test(arguments: [
        (["Error (criu/proc_parse.c:479): Unknown shit 600 (anon_inode:[io_uring])"], CheckpointFailure.Cause.app),
        (["Error (poise-runtime): the app is not as before: process 1, file 3, lock POSIX 0-EOF is missing"], .app),
        // The path of a file is no message of CRIU.
        (["Error (poise-runtime): the app is not as before: process 1, cwd was /No space left, and is / now"], .app),
        (["Error (poise-runtime): the app is not as before: stopping a process took too long"], .moment),
        (["Error (criu/sk-unix.c:877): unix: External socket is used. Consider using --ext-unix-sk option."], .app),
        (
            [
                "Error (criu/sk-unix.c:881): unix: Can't dump half of stream unix connection.",
                "Error (poise-runtime): another program runs in the container",
            ], .moment
        ),
        (["Error (criu/page-xfer.c:254): Unable to spice data: No space left on device"], .device),
        (["Error (criu/files-reg.c:2288): Can't open file srv/a on restore: No such file or directory"], .device),
        (["Error (criu/cr-restore.c:1261): 7 killed by signal 9: Killed"], .device),
        (["Error (runc): container not running"], .device),
        ([], .device),
    ])
    func onlyTheAppIsALastingCause(errors: [String], cause: CheckpointFailure.Cause) {
        let failure = CheckpointFailure(errors: errors, message: "exit status 1")
        #expect(failure.cause == cause && failure.isLasting == (cause == .app))
    }

    @Test(arguments: ["unix: Unix socket 15231828 not found", "unix: Can't dump half of stream unix connection."])
    func aUnixConnectionInAGroupLastsOnlyAtTheThirdMove(error: String) {
        let failure = CheckpointFailure(errors: ["Error (criu/sk-unix.c:418): \(error)"], message: "")
        let first = failure.inGroup(after: [])
        let refusal = "it can't be checkpointed: \(first.reason)"
        #expect(first.isTemporary && failure.inGroup(after: [refusal, "", refusal]).isTemporary)
        #expect(failure.inGroup(after: [refusal, refusal]).isLasting && failure.reason.contains("TCP port"))
    }

    @Test func withoutALogDockersMessageIsShown() {
        let failure = CheckpointFailure(errors: [], message: String(repeating: "x", count: 400) + "\nmore")
        #expect(failure.reason == String(repeating: "x", count: 100) + "…" + String(repeating: "x", count: 60))
    }
}
