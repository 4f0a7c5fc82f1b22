import OCICore
import Testing

@Suite struct UnsavedStateTests {
    private func subject(_ change: (inout IdentityMark.Process) -> Void) -> String? {
        var process = IdentityMark.Process()
        process.libraries = ["/lib/libc.so.6"]
        change(&process)
        return IdentityMark.first(in: [IdentityMark.Process(), process])?.subject
    }

    @Test func programsThatRememberAnIdentityAreRecognised() {
        #expect(subject { $0.lockedFiles = ["/data/index/write.lock"] }?.contains("Lucene") == true)
        #expect(subject { $0.program = "/usr/sbin/dovecot" }?.contains("Dovecot") == true)
        #expect(subject { $0.libraries.append("/usr/lib/rsyslog/imfile.so") }?.contains("rsyslog") == true)
        #expect(subject { ($0.libraries, $0.hasChildren) = (["/jre/libjvm.so"], true) }?.contains("Java") == true)
    }

    @Test(arguments: [("_psutil_linux.abi3.so", false), ("_psutil_linux.pypy311-pp73-x86_64-linux-gnu.so", true)])
    func psutilCountsOnlyWhereItsHandlesCannotBeRepaired(library: String, isMarked: Bool) {
        let found = subject { ($0.libraries, $0.hasChildren) = (["/site-packages/psutil/\(library)"], true) }
        #expect((found != nil) == isMarked)
    }

    @Test func theRefusalOfRsyslogSaysThatARestartRepeatsLinesToo() {
        var process = IdentityMark.Process()
        process.libraries = ["/usr/lib/rsyslog/imfile.so"]
        let end = "it would send their lines again. It also does so after a move by restart"
        #expect(IdentityMark.first(in: [process])?.reason.hasSuffix(end) == true)
    }

    @Test(arguments: [
        ("flags\t\t: sse2 xsave\n", VectorRegisters.basic), ("model\t: 85\nflags\t\t: avx avx2\n", .avx),
        ("flags\t\t: avx avx512f\n", .avx512), ("Features\t: fp asimd\n", .basic),
    ])
    func vectorRegistersAreReadFromTheFlags(cpuinfo: String, registers: VectorRegisters) {
        #expect(VectorRegisters(cpuinfo: cpuinfo) == registers)
    }

    @Test func widerRegistersHarmOnlyGlibcThatLooksUpFunctionsLate() {
        let glibc = "/usr/lib/x86_64-linux-gnu/ld-linux-x86-64.so.2"
        func isHarmed(from source: VectorRegisters, _ linker: String, _ environment: String...) -> Bool {
            VectorRegisters.avx.harm(appFrom: source, libraries: ["/bin/app", linker], environment: environment)
        }
        #expect(isHarmed(from: .basic, glibc))
        #expect(isHarmed(from: .basic, "/lib/x86_64-linux-gnu/ld-2.31.so"))
        #expect(isHarmed(from: .basic, glibc, "LD_BIND_NOW="))
        #expect(!isHarmed(from: .basic, glibc, "TZ=UTC", "LD_BIND_NOW=1"))
        #expect(!isHarmed(from: .basic, "/lib/ld-musl-x86_64.so.1"))
        #expect(!isHarmed(from: .avx, glibc))
        #expect(!isHarmed(from: .avx512, glibc))
    }

    @Test func theirRelativesAreNot() {
        #expect(subject { $0.lockedFiles = ["/data/db"] } == nil)
        #expect(subject { $0.program = "/usr/sbin/rsyslogd" } == nil)
        #expect(subject { $0.libraries = ["/jre/libjvm.so"] } == nil)
        #expect(subject { $0.hasChildren = true } == nil)
    }

    @Test func onlyTheEndOfAFolderCanBePutBack() {
        #expect(Repair(detail: FolderPosition.detail, value: FolderPosition.end.rawValue) == .endOfFolder)
        #expect(Repair(detail: FolderPosition.detail, value: FolderPosition.middle.rawValue) == nil)
    }
}
