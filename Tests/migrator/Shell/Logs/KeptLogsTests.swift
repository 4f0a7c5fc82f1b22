import Contracts
import Glibc
import TestSupport
import Testing

@testable import migrator

struct KeptLogsTests {
    private func source(_ number: Int) -> LogSource {
        LogSource(app: "web", id: "\(number)", created: 1, state: "removed")
    }

    @Test func oldestLogsGoWhenAllAreTooLargeOrOld() throws {
        let folder = TemporaryDirectory()
        let kept = KeptLogs(folder: folder.file("logs"))
        let now = time(nil)
        for number in 1...34 {
            try kept.write([UInt8](repeating: 0, count: KeptLogs.byteLimit), of: source(number))
            let stamp = timeval(tv_sec: now - 1_000 + number, tv_usec: 0)
            #expect(utimes("\(kept.folder)/web@\(number)@1", [stamp, stamp]) == 0)
        }
        #expect(kept.sources.compactMap { Int($0.id) }.sorted() == Array(3...34))
        kept.prune(now: now - 1_000 + 33 + KeptLogs.ageLimit)
        #expect(kept.sources.map(\.id) == ["33", "34"])
    }

    @Test func cutIsToldOnlyToWhoReadsFromTheBeginning() throws {
        let folder = TemporaryDirectory()
        let kept = KeptLogs(folder: folder.file("logs"))
        let lines = (1...3).map { OutputFrame(.output, text: "1970-01-01T00:00:0\($0).000000000Z line\n") }
        let all = [OutputFrame(.notice, text: "cut")] + lines
        try kept.write(all.flatMap(\.bytes), of: source(1))
        #expect(try kept.read(source(1), LogQuery()) == all)
        #expect(try kept.read(source(1), LogQuery(tail: 5)) == all)
        #expect(try kept.read(source(1), LogQuery(tail: 1)) == [lines[2]])
        #expect(try kept.read(source(1), LogQuery(since: 2_000_000_000)) == Array(lines[1...]))
    }
}
