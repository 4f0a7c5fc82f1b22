import Contracts
import Glibc

/// Processor time, memory and uptime of this process, measured at each `GET /metrics`.
struct ProcessMetrics: Sendable {
    private let metrics: Metrics
    private let began = MonotonicClock.nowMilliseconds()

    init(metrics: Metrics, service: String) {
        self.metrics = metrics
        metrics.set(
            "poise_build_info", "1, with the version as a label.", ["service": service, "version": poiseVersion], to: 1)
    }

    func refresh() {
        var usage = rusage()
        getrusage(__rusage_who_t(RUSAGE_SELF.rawValue), &usage)
        func seconds(_ time: timeval) -> Double { Double(time.tv_sec) + Double(time.tv_usec) / 1_000_000 }
        metrics.set(
            "poise_process_cpu_seconds", "CPU time used, user and system.",
            to: seconds(usage.ru_utime) + seconds(usage.ru_stime))
        metrics.set(
            "poise_process_resident_bytes", "Resident memory, shared pages included.",
            to: Double(Self.residentBytes() ?? Int(usage.ru_maxrss) * 1_024))
        metrics.set(
            "poise_process_uptime_seconds", "Time since the service started.",
            to: Double(MonotonicClock.nowMilliseconds() - began) / 1_000)
    }

    private static func residentBytes() -> Int? {
        guard let bytes = (try? DurableFile(path: "/proc/self/statm").read()) ?? nil else { return nil }
        let fields = String(decoding: bytes, as: UTF8.self).split(separator: " ")
        guard fields.count > 1, let pages = Int(fields[1]) else { return nil }
        return pages * Int(sysconf(Int32(_SC_PAGESIZE)))
    }
}
