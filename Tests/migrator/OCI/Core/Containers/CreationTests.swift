import OCICore
import Testing

@Suite struct CreationTests {
    private let call = SampleContainer.call
    private let own = Subnet(bytes: [10, 99, 0, 5])

    private func create(
        _ container: ContainerConfiguration,
        _ change: (inout AppNetwork, inout Creation.Device) throws -> Void = { _, _ in }
    ) throws -> Creation {
        var (network, device) = (AppNetwork(call), Creation.Device())
        device.runtime = "/lib/poise-runtime"
        try change(&network, &device)
        return try Creation(container, network, on: device)
    }

    @Test func theArgumentsOfDockerGoToRunc() {
        #expect((call.command, call.container, call.log) == ("create", SampleContainer.id, "/bundle/log.json"))
        #expect(
            call.restoreArguments(from: "/f", keepsConnections: false).joined(separator: " ")
                == "--root /run/docker/runc --log /bundle/log.json restore --detach --no-subreaper --bundle /bundle --image-path /f "
                + "--pid-file /bundle/pid --work-path /run/poise-runtime/0123456789abcdef 0123456789abcdef")
        #expect(
            RuncCall(["kill", "--all", "id", "18"]).hasSignalForRequest
                && !RuncCall(["kill", "id", "9"]).hasSignalForRequest)
        #expect(RuncCall(["exec", "--process", "/run/p", "--detach", "--pid-file", "/run/f", "id"]).container == "id")
    }

    @Test func whatIsNotChangedIsWrittenBackAsItWas() throws {
        let written = try create(try SampleContainer.with()).container.document.encoded
        let text = String(decoding: written.rawBytes, as: UTF8.self)
        #expect(text.contains(#"["A=<\"type\":\"user\"> 😀"]"#) && text.contains(":18446744073709551615"))
        let again = try ContainerConfiguration(written.rawBytes, bundle: "/bundle")
        // The text in its environment is no setting.
        #expect(!again.hasUserNamespace && again.namespace("network")?["path"]?.text == "/run/netns/poise-0123456789ab")
        #expect(
            again.sources.map(\.isWritable) == [true, false, true, false] && again.sources[2].path == "/mnt/my disk/a&b"
        )
    }

    @Test func aRestoredAppNeitherSendsNorHearsAtFirst() throws {
        let container = try SampleContainer.with()
        let address = try #require(container.address)
        let (new, restored) = (
            try create(container).steps, try create(container) { network, _ in network.isSilent = true }.steps
        )
        #expect(new.contains(address.voice) && !new.contains(AppFirewall.lock(call)))
        #expect(!restored.contains(address.voice) && restored.contains(address.silence))
        #expect(restored.firstIndex(of: AppFirewall.lock(call))! < restored.firstIndex(of: .inApp(.switchOn("eth0")))!)
        #expect(new.contains(.attempt(.setting("core/somaxconn", "99"))))
    }

    @Test func aNewVersionOnTrialStaysOffTheBridge() throws {
        let steps = try create(try SampleContainer.with()) { network, _ in network.isTrial = true }.steps
        #expect(
            steps.contains(.onDevice(.route(own, on: call.link, table: 7_702)))
                && !steps.contains(.onDevice(.switchOn(call.link, bridge: "poise0"))))
    }

    @Test func anAddressInTheLocalNetworkNeedsACableToIt() throws {
        let container = try SampleContainer.with(
            SampleContainer.annotation("lan", "192.168.7.53/24,02:42:00:00:00:53,192.168.7.1"))
        let cables = [("eth1", "10.0.0.2/8"), ("eth0", "192.168.7.11/24")].map {
            AppNetwork.Cable(name: $0, address: Subnet($1)!)
        }
        #expect(throws: RuntimeError.self) { try create(container) { network, _ in network.cables = [cables[0]] } }
        let steps = try create(container) { network, _ in network.cables = cables }.steps
        #expect(
            steps.contains(
                .onDevice(.addMacvlan("lan0", index: 7_700, parent: "eth0", hardware: [2, 0x42, 0, 0, 0, 0x53]))))
        #expect(steps.firstIndex(of: LocalLink.all[0].silence)! < steps.firstIndex(of: .inApp(.switchOn("lan0")))!)
    }

    @Test func aSecondNetworkMayHaveAParentWithoutAnAddress() throws {
        let both = "192.168.7.53/24,02:42:00:00:00:53,192.168.7.1 10.1.0.5/24,02:42:00:00:00:05,10.1.0.1,eth0.20"
        let container = try SampleContainer.with(SampleContainer.annotation("lan", both))
        func steps(bare: [String]) throws -> [Step] {
            try create(container) { network, _ in
                network.cables = [AppNetwork.Cable(name: "eth0", address: Subnet("192.168.7.11/24")!)]
                network.bareInterfaces = bare
            }.steps
        }
        #expect(throws: RuntimeError.self) { try steps(bare: ["eth1"]) }
        let link = LinkChange.addMacvlan("lan1", index: 7_701, parent: "eth0.20", hardware: [2, 0x42, 0, 0, 0, 5])
        #expect(try steps(bare: ["eth0.20"]).contains(.onDevice(link)))
    }

    @Test func aCheckpointChangesIPv6OnlyInLocalNetworks() {
        let address = String(repeating: " 253", count: 16)
        let own = "1 7701 64 9 0" + address + address
        let steps = LearnedIPv6.steps(of: [own, "1 2 64 9 0" + address, "", "1 7700 64 9 0 1 2", own + " 7"])
        guard steps.count == 1, case .attempt(.inApp(.learned(let route, _))) = steps[0] else {
            Issue.record("\(steps)")
            return
        }
        #expect(route.line == own)
    }

    @Test func withAUserNamespaceAHookMakesTheNetwork() throws {
        let creation = try create(try SampleContainer.with(SampleContainer.userNamespace))
        #expect(!creation.steps.contains(.nameNetwork(nil)) && creation.criuOptions?.contains("empty-ns net") == true)
        #expect(
            creation.container.document["hooks", "createRuntime"]?.items.first?["args"]?.texts.prefix(2) == [
                "/lib/poise-runtime", "network",
            ])
        #expect(
            try create(
                try SampleContainer.with(SampleContainer.userNamespace, SampleContainer.annotation("follower", "1"))
            ).criuOptions == nil)
    }

    @Test func anAppWaitsForItsDisk() throws {
        let planned = "# /dev/sdb /docker ext4\n/dev/sda1 /mnt/my\\040disk/ ext4 nofail 0 0\n/dev/sdc /mnt/my ext4\n"
        #expect(throws: RuntimeError.self) { try create(try SampleContainer.with()) { $1.plannedMounts = planned } }
        _ = try create(try SampleContainer.with()) { _, device in
            (device.plannedMounts, device.mounts) = (
                planned, try Mount.all(in: "9 1 8:1 / /mnt/my\\040disk rw - ext4 /dev/sda1 rw\n")
            )
        }
    }

    @Test func whatDiffersBetweenDevicesIsMadeAlike() throws {
        let container = try SampleContainer.with(SampleContainer.annotation("timezone", "1"))
        let creation = try create(container) { _, device in
            (device.firstProcess, device.zoneFile) = ("/lib/init", "/usr/share/zoneinfo/Europe/Berlin")
            device.mounts = try Mount.all(
                in: "9 1 0:9 / /docker/merged rw - overlay overlay rw,lowerdir=l/A:/docker/B,upperdir=u\n")
        }
        #expect(creation.container.sources.contains { $0.path == "/lib/init" })
        #expect(creation.steps.contains(.write(call.path(.timezone), "Europe/Berlin\n", mode: 0o644)))
        for layer in ["/docker/merged/../../l/A", "/docker/B"] {
            #expect(creation.steps.contains(.attempt(.cutFileTimes(layer: layer))))
        }
        let rules = creation.container.document["linux", "seccomp"]?["syscalls"]?.items ?? []
        let names = [["read"], ["mmap"], ["mmap"], ["madvise"], ["madvise"], ["pkey_alloc"]]
        #expect(rules.map { $0["names"]?.texts } == names)
        #expect(rules.last?["action"]?.text == "SCMP_ACT_ERRNO" && rules.last?["args"] == nil)
        #expect(creation.criuOptions?.contains("cgroup-root /system.slice/docker-0123456789abcdef.scope") == true)
    }

    @Test func aRestoreReachesNoSocketAndNoControlGroupOfTheDevice() throws {
        let options = try create(try SampleContainer.with()).restoreOptions(from: "/f", keepsConnections: true)
        #expect(
            !options.contains("ext-unix-sk") && options.contains("manage-cgroups=ignore")
                && options.contains("action-script /lib/poise-runtime"))
    }

    @Test func criuWritesOnlyWhereTheAppMay() throws {
        let inner =
            #"{"destination":"/i","type":"bind","source":"/docker/rules/own"},{"destination":"/j","type":"bind","source":"/docker/merged/x"},"#
        let container = try SampleContainer.with((#""mounts":["#, #""mounts":["# + inner))
        let entries = Confinement.entries(for: container, call, checkpoint: "/f") { $0 == "/bin" ? "/usr/bin" : $0 }
        #expect(
            entries.filter { !$0.isReadOnly }.map(\.target) == [
                "/proc", "/run/docker/runc/0123456789abcdef/criu-root", "/docker/merged", "/docker/rules/own",
                "/mnt/my disk/a&b", "/tmp",
            ])
        #expect(!entries.contains { ["/", "/etc", "/bin", "/run"].contains($0.source) })
    }

    @Test func onlyTheAppsOwnFirewallKeepsItFromMoving() throws {
        func entry(_ kind: UInt16, _ names: String...) -> NetlinkMessage {
            let attributes = names.enumerated().map { index, name in
                ([UInt8(5 + name.count), 0, UInt8(index + 1), 0] + name.rawBytes).padded(to: (name.count + 8) & ~3)
            }
            return NetlinkMessage(0xA00 + kind, [], [2, 0, 0, 0], Array(attributes.joined()))
        }
        let earlier = [
            entry(0, "nat"), entry(6, "nat", "OUTPUT"), entry(6, "nat", "OUTPUT"), entry(6, "raw", "PREROUTING"),
        ]
        #expect(
            AppFirewall.ownTable(in: earlier) == nil
                && AppFirewall.ownTable(in: earlier + [entry(6, "nat", "OUTPUT")]) == "nat")
        let present = [entry(0, "poise"), entry(6, "poise", "out"), entry(0, "poise-lock"), entry(0, "filter")]
        #expect(
            AppFirewall.ownTable(in: present) == nil && AppFirewall.ownTable(in: present + [entry(0, "vpn")]) == "vpn")
        #expect(AppFirewall.ownTable(in: present + [entry(6, "nat", "OUTPUT")]) == "nat")
    }
}
