import ArgumentParser
import Contracts
import Glibc
import PlannerAPI
import Runtime

extension VolumesCommand {
    struct Copy: ReceivingCommand {
        static let configuration = CommandConfiguration(
            abstract: "Copy a volume or a folder of the cluster to this computer.",
            discussion: "The copy is of one moment, also while apps write to the data.")

        @Argument(help: "A volume or a bind mount, as `poise volumes` lists it.") var name: String
        @Argument(help: "Nothing may be there yet.") var path: String
        @OptionGroup var operatorOptions: OperatorOptions
        @OptionGroup var common: CommonOptions

        func prepare(_ invocation: inout Invocation) throws {
            guard Files.status(of: path, followsLink: false) == nil else {
                throw Failure("\(path) exists: name a new path")
            }
            guard access(path.folder, W_OK) == 0 else {
                throw Failure("\(path.folder) is no folder that you may write to")
            }
        }

        func run(_ invocation: Invocation) async throws {
            let client = try DataClient(common, try? OperatorClient(operatorOptions, common))
            let site = try await SiteData(client.planner)
            let names = try SiteData.data(named: name, among: site.records.map { ($0.name, $0.apps + $0.formerApps) })
            guard let data = names.first, names.count == 1, data.kind != .image else {
                throw InputError("\(name) has \(names.listed)", "name one volume or bind mount")
            }
            guard let device = site.device(site.home(of: data)), !device.isAbsent else {
                throw InputError("the device with \(data) is away", "see `poise volumes`")
            }
            let frames = try await client.read([DataClient.item(data)], on: device.id)
            let progress = TransferProgress("copying \(data) from \(device.name)", total: nil)
            guard invocation.handover.checkoutName == nil else {
                return try await frames.writeArchive(to: STDOUT_FILENO, progress)
            }
            try await unpack { try await frames.writeArchive(to: $0, progress) }
        }

        func run(_ invocation: Invocation, through connection: Connection) async throws {
            var invocation = invocation
            invocation.handover.checkoutName = path.name
            try connection.checkVersion()
            try connection.askForPassword()
            try await unpack {
                try ExitCode.check(try connection.run(connection.line(try invocation.arguments()), output: .file($0)))
            }
        }

        /// The path appears when the copy is whole.
        private func unpack(_ write: (Int32) async throws -> Void) async throws {
            try await Files.withTemporaryFolder(in: Files.absolute(path).folder) { scratch in
                try await DataClient.unpacking(into: scratch).run(reading: write)
                try Files.sync(scratch, wholeDisk: true)
                try Files.rename("\(scratch)/\(DataClient.sentFolder)", to: path)
            }
        }
    }
}
