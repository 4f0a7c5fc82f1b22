import Runtime
import TestSupport
import Testing

@Suite struct DeviceMemoryTests {
    private let directory = TemporaryDirectory()

    private func memory(_ text: String) throws -> DeviceMemory? {
        let path = "\(directory.path)/meminfo"
        try DurableFile(path: path).write(Array(text.utf8))
        return DeviceMemory(file: path)
    }

    @Test(arguments: [0, 512]) func theFiguresAreInKibibytes(swap: Int) throws {
        let text = "MemTotal:     1000 kB\nMemFree:   100 kB\nMemAvailable:   250 kB\nSwapTotal:    \(swap) kB\n"
        let found = try #require(try memory(text))
        #expect(found.total == 1_024_000 && found.available == 256_000 && found.hasSwap == (swap > 0))
    }

    @Test(arguments: [
        "", "MemTotal: 1000 kB\n", "MemTotal: 0 kB\nMemAvailable: 0 kB\n", "MemTotal: 10 kB\nMemAvailable: 11 kB\n",
        "MemTotal: 9223372036854775807 kB\nMemAvailable: 1 kB\n",
    ])
    func figuresThatCannotBeTrueAreUnknown(_ text: String) throws { #expect(try memory(text) == nil) }

    @Test func withoutTheDevicesFileTheKernelsOwnIsRead() { #expect(DeviceMemory()?.total ?? 0 > 0) }
}
