import CSystemCalls
import Glibc
import OCICore

/// Finds out whether frozen processes are in the middle of something that no checkpoint can have.
struct BadMoments {
    let processes: [Int32]

    /// A child of `vfork` has its parent's memory until it starts a program. CRIU would wait for the parent in vain.
    var startsProgram: Bool {
        let sameMemory = 1
        return processes.dropFirst().contains { child in
            let parent = (try? files.figures(of: "/proc/\(child)"))?.dropFirst().first.flatMap { Int32($0) }
            return parent.map { systemCall(SYS_kcmp, $0, child, sameMemory, 0, 0) == 0 } ?? false
        }
    }

    var readsFolder: Bool {
        processes.lazy.flatMap(KernelState.OpenFile.all).contains { (try? $0.folderPosition) == .middle }
    }

    /// These are led out of it. Waiting wouldn't help a program with several threads that do little else.
    var threadsInVDSO: [(thread: TracedProcess, vdso: VDSOAreas)] {
        get throws {
            try processes.flatMap { process in
                let vdso = VDSOAreas(
                    among: try files.areas(of: process),
                    auxiliaryVector: (try? files.bytes("/proc/\(process)/auxv")) ?? [])
                return files.numbers(in: "/proc/\(process)/task")
                    .filter { vdso.contains(threadAt: (try? files.read("/proc/\($0)/syscall")) ?? "") }
                    .map { (TracedProcess(id: $0), vdso) }
            }
        }
    }
}

extension KernelState.OpenFile {
    /// Nil unless it is a folder that has been read. Those of the kernel have the same positions on each device.
    var folderPosition: FolderPosition? {
        get throws {
            guard let path = files.target(of: link), path.hasPrefix("/"), !path.isWithin("/proc"),
                !path.isWithin("/sys"), files.status(of: link)?.isFolder == true,
                let position = try details["pos"].flatMap({ Int($0) }), position != 0
            else { return nil }
            // Opened anew, so that the process keeps its position.
            let folder = try Descriptor(path: link, O_RDONLY | O_DIRECTORY)
            lseek(folder.number, position, SEEK_SET)
            return folder.skipNames() ? .middle : .end
        }
    }

    func skipToEndOfFolder() throws {
        let folder = try copy()
        lseek(folder.number, 0, SEEK_SET)
        while folder.skipNames() {}
    }
}

extension Descriptor {
    /// - Returns: false at the end of the folder.
    fileprivate func skipNames() -> Bool {
        withUnsafeTemporaryAllocation(byteCount: 32_768, alignment: 8) {
            systemCall(SYS_getdents64, number, $0, $0.count) > 0
        }
    }
}
