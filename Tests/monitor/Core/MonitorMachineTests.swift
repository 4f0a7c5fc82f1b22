import Contracts
import Testing

@testable import MonitorCore

@Suite struct MonitorMachineTests {
    /// A container after `cpu` ns of processor time at `milliseconds`.
    private func reading(
        _ id: String = "c1", app: String? = "web", at milliseconds: Int64, cpu: UInt64? = nil, memory: UInt64? = nil,
        disk: UInt64? = nil, state: String = "running", labels: [String: String] = [:], created: Int64 = 1
    ) -> ContainerReading {
        let moment = milliseconds * 1_000_000
        var all = labels
        all["poise.app"] = app
        return ContainerReading(
            id: id, name: "/\(id)", created: created, state: state, labels: all,
            counters: ContainerCounters(
                time: ReadingTime(engineNanoseconds: moment, askedNanoseconds: moment, answeredNanoseconds: moment),
                cpuNanoseconds: cpu, memoryBytes: memory, diskBytes: disk))
    }

    private func sample(_ milliseconds: Int64, _ containers: [ContainerReading]) -> Sample {
        Sample(now: milliseconds, timestamp: milliseconds, engine: SimulatedContainers.engine, containers: containers)
    }

    @Test("Half a core of four is 125,000 ppm")
    func cpu() throws {
        let machine = TestMonitor()
        let first = try #require(machine.matrix(sample(1_000, [reading(at: 1_000, cpu: 7)])))
        #expect(first.apps.map(\.score.cpu) == [nil])
        let second = try #require(machine.matrix(sample(1_500, [reading(at: 1_500, cpu: 250_000_007)])))
        #expect(second.apps == [AppScore(app: "web", incarnation: 0, score: Score(cpu: 125_000))])
        #expect(second.device == Score(cpu: 125_000))
        #expect(second.capacity.cpuMillicores == 4_000)
    }

    @Test("Less than 64 MiB of available memory are a shortage, for 15 seconds")
    func memoryPressure() {
        let machine = TestMonitor()
        let readings: [(Int, Int?)] = [(0, 64), (1, nil), (2, 63), (15, 500), (17, nil)]
        let causes = readings.map { second, megabytes in
            var sample = sample(Int64(second) * 1_000, [])
            sample.availableMemory = megabytes.map { $0 << 20 }
            return machine.matrix(sample)?.slowness?.causes
        }
        #expect(causes == [nil, nil, [.memory], [.memory], nil])
    }

    @Test(
        "Only a kernel with a small address space tells its size",
        arguments: [
            ("7fd2a1c000", "39"), ("7fffd2a1c000", "47"), ("ffffd2a1c000", nil),
        ])
    func addressBits(stack: String, label: String?) throws {
        var sample = sample(1_000, [])
        sample.engine?.architecture = "aarch64"
        sample.engine?.addressBits = EngineDescription.addressBits(
            inMaps:
                "5570000000-5570001000 r-xp 00000000 00:2a 7 /monitor\n\(stack)-0 rw-p 00000000 00:00 0    [stack]\n")
        let machine = TestMonitor(MonitorMachine(MonitorConfiguration()))
        #expect(try #require(machine.matrix(sample)).facts.labels[Facts.addressBitsLabel] == label)
    }

    @Test("The configured labels and device files are reported with Docker's description")
    func ownersWords() throws {
        let configured = MonitorConfiguration(labels: ["floor": "1"], paths: ["/dev/i2c-1"])
        let machine = TestMonitor(MonitorMachine(configured))
        let facts = try #require(machine.matrix(sample(1_000, []))).facts
        #expect(facts.labels == ["floor": "1", SiteFormat.label: "\(SiteFormat.newest)"])
        #expect(facts.paths == configured.paths)
        #expect(facts.architecture == SimulatedContainers.engine.architecture)
    }

    @Test("After a restart one sample has no rates, not even of a counter that is higher")
    func reset() throws {
        let machine = TestMonitor()
        func take(_ at: Int64, _ cpu: UInt64, _ disk: UInt64) -> (score: Score?, effects: [MonitorEffect]) {
            let effects = machine.step(.sampled(sample(at, [reading(at: at, cpu: cpu, disk: disk)])))
            return (machine.newest?.apps.first?.score, effects)
        }
        _ = take(1_000, 900, 10)
        #expect(take(1_500, 1_000, 20).score?.cpu == 0)
        let restarted = take(2_000, 5, 30)
        #expect(restarted.score == Score())
        #expect(restarted.effects.contains(.countMissingValues(.reset, 1)))
        #expect(take(2_500, 1_000_000_005, 30).score?.cpu == 500_000)
    }

    @Test("A value above the device's capacity is left out")
    func implausible() throws {
        let machine = TestMonitor()
        _ = machine.step(.sampled(sample(1_000, [reading(at: 1_000, cpu: 1)])))
        let more = reading(at: 2_000, cpu: 60_000_000_000, memory: UInt64(SimulatedContainers.memory) + 1_000_000)
        let effects = machine.step(.sampled(sample(2_000, [more])))
        #expect(machine.newest?.apps.first?.score == Score())
        #expect(effects.contains(.countMissingValues(.implausible, 2)))
        // A little more is the engine's counting in lumps.
        _ = machine.step(.sampled(sample(3_000, [reading(at: 3_000, cpu: 64_100_000_000)])))
        #expect(machine.newest?.apps.first?.score.cpu == 1_000_000)
    }

    @Test("There is no rate over a long gap")
    func gap() throws {
        let machine = TestMonitor()
        _ = machine.step(.sampled(sample(1_000, [reading(at: 1_000, cpu: 1)])))
        _ = machine.step(.sampled(sample(9_000, [reading(at: 9_000, cpu: 2)])))
        #expect(machine.newest?.apps.first?.score.cpu == nil)
        _ = machine.step(.sampled(sample(9_500, [reading(at: 9_500, cpu: 2)])))
        #expect(machine.newest?.apps.first?.score.cpu == 0)
    }

    @Test("A paused container is not reported as an app but counts for the device's memory")
    func paused() throws {
        let machine = TestMonitor()
        let half = UInt64(SimulatedContainers.memory / 2)
        let matrix = try #require(
            machine.matrix(sample(1_000, [reading(at: 1_000, memory: half, state: "paused")])))
        #expect(matrix.apps.isEmpty)
        #expect(matrix.device.ram == 500_000)
        let gone = try #require(
            machine.matrix(sample(1_500, [reading(at: 1_500, memory: half, state: "exited")])))
        #expect(gone.device == Score(cpu: 0, ram: 0, disk: 0, network: 0))
    }

    @Test("Of two running containers of an app the highest incarnation is reported; both count for the device")
    func duplicate() throws {
        let machine = TestMonitor()
        let tenth = UInt64(SimulatedContainers.memory / 10)
        let old = reading("b", at: 1_000, memory: 2 * tenth, labels: ["poise.incarnation": "9"], created: 2)
        let new = reading("a", at: 1_000, memory: tenth, labels: ["poise.incarnation": "10"])
        let effects = machine.step(.sampled(sample(1_000, [old, new])))
        let matrix = try #require(machine.newest)
        #expect(matrix.apps.map(\.incarnation) == [10])
        #expect(matrix.apps.map(\.score.ram) == [99_999])
        #expect(matrix.device.ram == 99_999 + 199_999)
        #expect(effects.contains(.countLabelRefusal(.duplicate)))
        #expect(machine.checks(now: 1_000)["labels"]?.status == .warn)
    }

    @Test(
        "Each invalid label has its own reason",
        arguments: [
            (["poise.app": "Web"], LabelRefusal.app), (["poise.app": ""], .app),
            (["poise.app": String(repeating: "a", count: 64)], .app),
            (["poise.app": "a", "poise.incarnation": "-1"], .incarnation),
            (["poise.app": "a", "poise.incarnation": "18446744073709551616"], .incarnation),
            (["poise.app": "a", "poise.incarnation": ""], .incarnation),
            (["poise.service": "../x"], .service), (["poise.app": "a", "poise.service": "a"], .contradiction),
        ])
    func badLabels(labels: [String: String], fault: LabelRefusal) throws {
        let machine = TestMonitor()
        var bad = reading("bad", app: nil, at: 1_000, memory: 1 << 30)
        bad.labels = labels
        let good = reading("good", app: "good", at: 1_000, memory: 1 << 30)
        let effects = machine.step(.sampled(sample(1_000, [bad, good])))
        #expect(effects.filter { $0 == .countLabelRefusal(fault) }.count == 1)
        let warnings = effects.filter { if case .log(.warning, _) = $0 { true } else { false } }
        #expect(warnings.count == 1)
        #expect(machine.newest?.apps.map(\.app) == ["good"])
        #expect(machine.newest?.device.ram == 500_000)
        // Said once, and still shown by health.
        let again = machine.step(.sampled(sample(1_500, [bad, good])))
        #expect(!again.contains(.countLabelRefusal(fault)))
        #expect(machine.checks(now: 1_500)["labels"]?.status == .warn)
        // Gone and back is news again.
        _ = machine.step(.sampled(sample(2_000, [good])))
        #expect(machine.checks(now: 2_000)["labels"]?.status == .pass)
        #expect(machine.step(.sampled(sample(2_500, [bad, good]))).contains(.countLabelRefusal(fault)))
    }

    @Test("A label can't add lines to the log")
    func injection() throws {
        let machine = TestMonitor()
        let bad = reading(app: "x\nERROR everything is lost" + String(repeating: "y", count: 5_000), at: 1_000)
        let effects = machine.step(.sampled(sample(1_000, [bad])))
        for case .log(_, let line) in effects {
            #expect(!line.contains("\n"))
            #expect(line.count < 400)
        }
    }

    @Test("Apps beyond the matrix's limit are left out and counted, the last ones by name")
    func surplus() throws {
        let machine = TestMonitor()
        let many = (0..<LoadMatrix.appLimit + 2).map { index in
            reading("c\(index)", app: "a\(10_000 + index)", at: 1_000)
        }
        let effects = machine.step(.sampled(sample(1_000, many)))
        #expect(effects.filter { $0 == .countLabelRefusal(.surplus) }.count == 2)
        #expect(machine.newest?.apps.count == LoadMatrix.appLimit)
        #expect(machine.newest?.apps.last?.app == "a\(10_000 + LoadMatrix.appLimit - 1)")
    }

    @Test("Samples are taken at regular times; missed ones are skipped")
    func series() throws {
        let machine = TestMonitor()
        #expect(machine.step(.sampleDue(now: 1_000)) == [.takeSample(.all(describingEngine: true))])
        #expect(machine.step(.sampled(sample(1_020, []))).last == .setTimer(afterMilliseconds: 480))
        #expect(machine.step(.sampleDue(now: 1_500)) == [.takeSample(.only([]))])
        #expect(machine.step(.sampled(sample(2_700, []))).last == .setTimer(afterMilliseconds: 300))
        #expect(machine.step(.sampleDue(now: 62_700)) == [.takeSample(.all(describingEngine: true))])
    }

    @Test func ownServicesAreReadEveryTenSecondsAndKeepTheirLoad() throws {
        let machine = TestMonitor()
        var readAt: [Int64] = []
        for now in stride(from: Int64(2_000), through: 30_000, by: 2_000) {
            var service = reading(app: nil, at: now, cpu: UInt64(now) * 1_000_000, labels: ["poise.service": "gossip"])
            guard case .takeSample(.all(_, let unread))? = machine.step(.sampleDue(now: now)).first else {
                throw CancellationError()
            }
            if unread.isEmpty { readAt.append(now) } else { service.counters = nil }
            let load = machine.matrix(sample(now, [service]))?.device.cpu
            #expect(now == 2_000 || load == 250_000)
        }
        #expect(readAt == [2_000, 4_000, 14_000, 24_000])
    }

    @Test("Between two complete samples only apps are read, and the load of the others stays")
    func readOften() throws {
        let machine = TestMonitor()
        let app = { reading("app", at: $0, cpu: UInt64($0) * 1_000_000) }
        let other = { reading("other", app: nil, at: $0, cpu: UInt64($0) * 2_000_000) }
        _ = machine.step(.sampleDue(now: 1_000))
        _ = machine.step(.sampled(sample(1_000, [app(1_000), other(1_000)])))
        // New containers have no load yet.
        #expect(machine.step(.sampleDue(now: 1_500)) == [.takeSample(.only([app(1_000), other(1_000)]))])
        var next = sample(1_500, [app(1_500), other(1_500)])
        next.isComplete = false
        #expect(machine.matrix(next)?.device.cpu == 750_000)
        #expect(machine.step(.sampleDue(now: 2_000)) == [.takeSample(.only([app(1_500)]))])
        // The app has ended.
        next = sample(2_000, [])
        next.isComplete = false
        let matrix = try #require(machine.matrix(next))
        #expect(matrix.apps.isEmpty && matrix.device.cpu == 500_000)
        #expect(machine.step(.sampleDue(now: 3_000)) == [.takeSample(.all(describingEngine: false))])
    }

    @Test("Retries are delayed more and more while Docker fails, and no old matrix is returned")
    func failure() throws {
        let machine = TestMonitor()
        #expect(machine.checks(now: 0)["docker"]?.status == .fail)
        _ = machine.step(.sampleDue(now: 1_000))
        _ = machine.step(.sampled(sample(1_000, [])))
        #expect(machine.checks(now: 1_200)["docker"]?.status == .pass)
        var pauses: [Int64] = []
        var logs = 0
        for _ in 0..<6 {
            for effect in machine.step(.sampleFailed(.unreachable, reason: "refused")) {
                if case .setTimer(let pause) = effect { pauses.append(pause) }
                if case .log = effect { logs += 1 }
            }
            #expect(machine.newest == nil)
        }
        #expect(pauses == [500, 1_000, 2_000, 4_000, 5_000, 5_000])
        #expect(logs == 1)
        #expect(machine.checks(now: 2_000)["docker"]?.status == .warn)
        #expect(machine.checks(now: 7_000)["docker"]?.status == .fail)
        #expect(machine.checks(now: 7_000)["docker"]?.output?.contains("refused") == true)
        // Whoever answers next may be another engine.
        #expect(machine.step(.sampleDue(now: 9_000)) == [.takeSample(.all(describingEngine: true))])
        let back = machine.step(.sampled(sample(9_010, [])))
        #expect(back.contains(.log(.info, "Docker can be read again")))
        #expect(back.last == .setTimer(afterMilliseconds: 490))
        #expect(machine.checks(now: 9_010)["docker"]?.status == .pass)
    }

    @Test("An unknown total is a failure that names the setting; a configured total overrides Docker's")
    func totals() throws {
        var unknown = SimulatedContainers.engine
        unknown.memoryBytes = 0
        var machine = TestMonitor()
        var first = sample(1_000, [])
        first.engine = unknown
        let effects = machine.step(.sampled(first))
        #expect(effects.contains(.withdraw))
        #expect(machine.checks(now: 1_000)["docker"]?.output?.contains("ram-bytes") == true)
        var configured = MonitorConfiguration()
        configured.ramBytes = 1 << 30
        configured.cpuMillicores = 500
        machine = TestMonitor(MonitorMachine(configured))
        first.containers = [reading(at: 1_000, cpu: 1)]
        _ = machine.step(.sampled(first))
        #expect(machine.newest?.capacity.ramBytes == 1 << 30)
        // A limit that isn't kept shows as more than all.
        _ = machine.step(.sampled(sample(2_000, [reading(at: 2_000, cpu: 1_000_000_001)])))
        #expect(machine.newest?.apps.first?.score.cpu == 2_000_000)
    }

    @Test("Docker's description is shortened to what a report can encode")
    func facts() throws {
        var engine = SimulatedContainers.engine
        engine.kernel = String(repeating: "ä", count: 100_000)
        engine.architecture = "e\u{301}" + String(repeating: "🏳️‍🌈", count: 40)
        let machine = TestMonitor()
        var first = sample(1_000, [])
        first.engine = engine
        let matrix = try #require(machine.matrix(first))
        #expect(matrix.facts.kernel == String(repeating: "ä", count: 64))
        let decoded = try LoadMatrix(encoded: matrix.encoded)
        #expect(decoded == matrix)
    }

    @Test("Memory excludes the page cache")
    func memory() {
        let time = ReadingTime(engineNanoseconds: nil, askedNanoseconds: 0, answeredNanoseconds: 0)
        #expect(ContainerCounters(time: time, memoryBytes: 100, cacheBytes: 30).memoryInUse == 70)
        #expect(ContainerCounters(time: time, memoryBytes: 100, cacheBytes: 100).memoryInUse == 100)
        #expect(ContainerCounters(time: time, memoryBytes: 100).memoryInUse == 100)
        #expect(ContainerCounters(time: time, cacheBytes: 100).memoryInUse == nil)
    }
}
