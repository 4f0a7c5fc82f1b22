import Contracts
import Machine
import MonitorCore
import TestSupport
import Testing
import Transport

@testable import monitor

/// Recorded responses of Docker, without the fields that monitor doesn't read.
enum Recorded {
    /// Docker 26.1.5, cgroups version 1, a container on a bridge network.
    static let version1 = """
        {"read":"2026-11-23T10:50:06.665053034Z","preread":"0001-01-01T00:00:00Z","pids_stats":{"current":1},\
        "blkio_stats":{"io_service_bytes_recursive":[],"io_serviced_recursive":[]},"num_procs":0,"storage_stats":{},\
        "cpu_stats":{"cpu_usage":{"total_usage":3174813569,"percpu_usage":[1209581032,1965232537],\
        "usage_in_kernelmode":450000000,"usage_in_usermode":2710000000},"system_cpu_usage":9089820000000,\
        "online_cpus":2,"throttling_data":{"periods":0,"throttled_periods":0,"throttled_time":0}},\
        "precpu_stats":{"cpu_usage":{"total_usage":0,"usage_in_kernelmode":0,"usage_in_usermode":0},\
        "throttling_data":{"periods":0,"throttled_periods":0,"throttled_time":0}},\
        "memory_stats":{"usage":905216,"max_usage":3829760,"stats":{"active_anon":4096,"active_file":12288,\
        "hierarchical_memory_limit":9223372036854771712,"inactive_file":1,"total_inactive_file":5216},\
        "limit":25276510208},\
        "networks":{"eth0":{"rx_bytes":876,"rx_packets":10,"rx_errors":0,"tx_bytes":24,"tx_packets":0}}}
        """

    /// cgroups version 2: lower-case operations, other memory fields, a container on two networks.
    static let version2 = """
        {"read":"2026-11-23T12:00:00+01:30","blkio_stats":{"io_service_bytes_recursive":[\
        {"major":259,"minor":0,"op":"read","value":4096},{"major":259,"minor":0,"op":"write","value":8192},\
        {"major":179,"minor":0,"op":"read","value":1},{"major":179,"minor":0,"op":"write","value":2}],\
        "io_serviced_recursive":null},"cpu_stats":{"cpu_usage":{"total_usage":329660000,"usage_in_kernelmode":88219000,\
        "usage_in_usermode":241441000},"online_cpus":4},\
        "memory_stats":{"usage":52981760,"stats":{"anon":11100160,"file":40898560,"inactive_file":400000,\
        "active_file":25000,"slab_reclaimable":984},\
        "limit":18446744073709551615},\
        "networks":{"eth0":{"rx_bytes":9996,"tx_bytes":4},"eth1":{"rx_bytes":100,"tx_bytes":200}}}
        """

    /// A container that doesn't run.
    static let stopped = """
        {"read":"0001-01-01T00:00:00Z","preread":"0001-01-01T00:00:00Z","pids_stats":{},\
        "blkio_stats":{"io_service_bytes_recursive":null},"cpu_stats":{"cpu_usage":{"total_usage":0}},\
        "memory_stats":{},"name":"/stopped","id":"64762c6a"}
        """

    /// A Raspberry Pi whose kernel doesn't count memory; network mode none.
    static let pi = """
        {"read":"2026-11-23T10:50:06Z","blkio_stats":{"io_service_bytes_recursive":null},\
        "cpu_stats":{"cpu_usage":{"total_usage":1}},"memory_stats":{}}
        """

    static let info = """
        {"ID":"x","NCPU":4,"MemTotal":8324292608,"Architecture":"aarch64","KernelVersion":"6.12.25+rpt-rpi-v8",\
        "ServerVersion":"26.1.5+dfsg1","Driver":"overlay2","Runtimes":{"poise":{"path":"/usr/local/lib/poise/poise-runtime"},"runc":{"path":"runc"}},"Warnings":null}
        """
}

@Suite struct DockerResponsesTests {
    private func counters(_ text: String) throws -> ContainerCounters? {
        try JSON.decode(StatsResponse.self, from: Array(text.utf8)).counters(asked: 1, answered: 2)
    }

    @Test("cgroups version 1: memory includes nested groups, disk values are missing")
    func version1() throws {
        let found = try counters(Recorded.version1)
        let time = ReadingTime(
            engineNanoseconds: 1_795_431_006_665_053_034, askedNanoseconds: 1, answeredNanoseconds: 2)
        #expect(
            found
                == ContainerCounters(
                    time: time, cpuNanoseconds: 3_174_813_569, memoryBytes: 905_216, cacheBytes: 5_216,
                    diskBytes: nil, networkBytes: 900))
    }

    @Test("cgroups version 2: the sum of all disks and networks")
    func version2() throws {
        let found = try #require(try counters(Recorded.version2))
        #expect(found.cpuNanoseconds == 329_660_000)
        #expect(found.memoryBytes == 52_981_760)
        #expect(found.cacheBytes == 425_984)
        #expect(found.diskBytes == 12_291)
        #expect(found.networkBytes == 10_300)
    }

    @Test("A stopped container has no counters instead of zeros")
    func stopped() throws { #expect(try counters(Recorded.stopped) == nil) }

    @Test("Values that the kernel doesn't count are missing")
    func pi() throws {
        let found = try #require(try counters(Recorded.pi))
        #expect(found.cpuNanoseconds == 1)
        #expect(found.memoryBytes == nil && found.diskBytes == nil && found.networkBytes == nil)
    }

    @Test("A value that overflows or lacks a part is missing; the others are not")
    func partial() throws {
        let text = """
            {"read":"2026-11-23T10:50:06Z","cpu_stats":{"cpu_usage":{"total_usage":7}},\
            "blkio_stats":{"io_service_bytes_recursive":[{"op":"Read","value":18446744073709551615},\
            {"op":"Write","value":1},{"op":"Total","value":2},{"value":3}]},"networks":{"eth0":{"rx_bytes":5}}}
            """
        let found = try #require(try counters(text))
        #expect(found.cpuNanoseconds == 7)
        #expect(found.diskBytes == nil && found.networkBytes == nil)
    }

    @Test(
        "Invalid responses are errors",
        arguments: [
            "", "null", "[]", "7", "{", "{\"read\":1}", "{\"cpu_stats\":[]}",
            "{\"read\":\"2026-11-23T10:50:06Z\",\"cpu_stats\":{\"cpu_usage\":{\"total_usage\":-1}}}",
            "{\"read\":\"2026-11-23T10:50:06Z\",\"cpu_stats\":{\"cpu_usage\":{\"total_usage\":1e300}}}",
            "{\"read\":\"2026-11-23T10:50:06Z\",\"memory_stats\":{\"usage\":\"many\"}}",
            "{\"read\":\"2026-11-23T10:50:06Z\",\"networks\":{\"eth0\":{\"rx_bytes\":18446744073709551616}}}",
        ])
    func hostile(text: String) { #expect(throws: DecodingError.self) { try counters(text) } }

    @Test("Endless nesting is an error")
    func nesting() {
        for part in ["[", "{\"read\":", "{\"networks\":{\"a\":"] {
            #expect(throws: DecodingError.self) { try counters(String(repeating: part, count: 100_000)) }
        }
    }

    @Test("A damaged response causes no crash")
    func fuzz() async {
        let samples = [Recorded.version1, Recorded.version2, Recorded.stopped, Recorded.pi].map { Array($0.utf8) }
        let target = FuzzTarget("Docker's counters", samples) { bytes in
            _ = (try? JSON.decode(StatsResponse.self, from: bytes))?.counters(asked: 0, answered: 0)
            return nil
        }
        #expect(await Fuzz.run([target]).isEmpty)
    }

    @Test("Docker's description")
    func info() throws {
        let found = try JSON.decode(InfoResponse.self, from: Array(Recorded.info.utf8)).description(
            pageSize: 16_384, cpuinfo: "processor\t: 0\nFeatures\t: fp asimd evtstrm crc32 cpuid\n")
        #expect(
            found
                == EngineDescription(
                    processors: 4, memoryBytes: 8_324_292_608, architecture: "aarch64", kernel: "6.12.25+rpt-rpi-v8",
                    version: "26.1.5+dfsg1", storageDriver: "overlay2", hasRuntime: true, pageSize: 16_384,
                    features: ProcessorFeatures(["crc32"])))
    }

    @Test("List entries with nulls and with an invalid ID")
    func list() throws {
        let text = """
            [{"Id":"ab12","Names":null,"Labels":null},{"Id":"../../x","Names":["/x"],"Created":5,"State":"running",\
            "Labels":{"poise.app":"a"}}]
            """
        let found = try JSON.decode([ContainerResponse].self, from: Array(text.utf8))
        #expect(found.map(\.reading.hasValidID) == [true, false])
        #expect(found.map(\.name) == ["ab12", "x"])
        let reading = found[1].reading
        #expect(reading.created == 5 && reading.labels == ["poise.app": "a"] && reading.counters == nil)
    }
}
