/// The rules, each a function from files to the sentences that say where they are broken.
enum Architecture {
    static let services = ["monitor", "gossip", "consensus", "planner", "migrator"]

    /// What a pure module may import. Everything else does input or output, or could.
    static let pureImports: [String: Set<String>] = [
        "Sources/Shared/Contracts/": [],
        "Sources/Shared/Machine/": ["Contracts"],
        "Sources/Shared/Identity/": ["Contracts", "CSodium"],
        "Sources/monitor/Core/": ["Contracts", "Machine", "Identity"],
        "Sources/gossip/Core/": ["Contracts", "Machine", "Identity"],
        "Sources/consensus/Core/": ["Contracts", "Machine", "Identity"],
        "Sources/planner/Documents/": ["Contracts"],
        "Sources/planner/Core/": ["Contracts", "Machine", "Identity", "PlannerDocuments"],
        "Sources/migrator/Core/": ["Contracts", "Machine", "Identity", "OCICore"],
        "Sources/migrator/OCI/Core/": [],
    ]

    static func impureImports(_ files: [SourceFile]) -> [String] {
        files.flatMap { file -> [String] in
            guard let allowed = pureImports.first(where: { file.path.hasPrefix($0.key) })?.value else { return [] }
            return imports(of: file).filter { !allowed.contains($0) }
                .map { "\(file) imports \($0): a pure module may import only \(allowed.sorted())" }
        }
    }

    /// The folders of planner around its core and those of `poise`, and which modules outside Shared each may import.
    /// planner's `Main` puts its parts together. Of two folders, the inner one counts.
    static let folderImports: [String: Set<String>] = [
        "Sources/planner/API/": ["PlannerDocuments"],
        "Sources/planner/Shell/": ["PlannerCore", "PlannerAPI", "PlannerStorage", "CSQLite"],
        "Sources/planner/Watch/": ["PlannerCore", "PlannerAPI", "PlannerStorage", "CMosquitto"],
        "Sources/poise/": ["PlannerDocuments", "PlannerAPI", "Compose", "PoiseAudit", "CHost"],
        "Sources/poise/Audit/": ["PlannerDocuments", "PlannerAPI", "PlannerCore", "PlannerStorage"],
    ]

    /// The modules of the command `poise`, which no service links.
    static let commandModules: Set<String> = ["poise", "PoiseAudit", "Compose", "CHost"]

    /// SwiftPM lets a target import a module that it doesn't depend on, if that happens to be built first.
    static func crossingImports(_ files: [SourceFile]) -> [String] {
        let own = Set(folderImports.values.joined()).union(commandModules).union(["PlannerWatch", "planner"])
        return files.flatMap { file -> [String] in
            let imported = imports(of: file)
            if file.service != nil, let module = imported.first(where: commandModules.contains) {
                return ["\(file) imports \(module), which only the command poise may"]
            }
            let around = folderImports.filter { file.path.hasPrefix($0.key) }
            guard let (folder, allowed) = around.max(by: { $0.key.count < $1.key.count }) else { return [] }
            var found = imported.filter { own.contains($0) && !allowed.contains($0) }
                .map { "\(file) imports \($0): outside of Shared, \(folder) may import only \(allowed.sorted())" }
            if folder == "Sources/poise/", file.text.contains("LocalClient(\"planner\"") {
                found.append("\(file) asks planner without SiteClient")
            }
            return found
        }
    }

    /// The parts of services that depend on a module of the command, by the text of Package.swift.
    static func linkersOfCommand(in manifest: String) -> [String] {
        let declarations = manifest.split(separator: /\n {8}(?=[.a-z])/).dropFirst()
        return declarations.filter { $0.starts(with: /shell\(|core\(|plannerLibrary\(/) }.flatMap { declaration in
            commandModules.sorted().filter { declaration.contains("\"\($0)\"") }
                .map { "\(declaration.prefix { $0 != "," }) links \($0), which only the command poise may" }
        }
    }

    /// A check such as `format >= 3` would not say what it is for.
    static func numberedFormats(_ files: [SourceFile]) -> [String] {
        files.flatMap { file in
            file.lines(matching: #"[fF]ormat( \?\? [\w.]+)? *([<>]=?|[=!]=) *[0-9]"#)
                .map { "\(file):\($0) compares a format with a number: name a SiteFormat.Feature" }
        }
    }

    /// Only the command that puts migrator together may name its service. An extension would have all of it, too.
    static func wholeServiceUsers(_ files: [SourceFile]) -> [String] {
        let allowed = ["MigratorService.swift", "RunCommand.swift"]
        return files.filter { !allowed.contains($0.name) && $0.code.contains("MigratorService") }
            .map { "\($0) names MigratorService: let RunCommand give it only the parts that it needs" }
    }

    static func imports(of file: SourceFile) -> [String] {
        let pattern = /(?:^|[;\s])import\s+(?:(?:struct|class|enum|protocol|func|var|let|typealias|actor)\s+)?(\w+)/
        return file.code.split(whereSeparator: { $0.isNewline || $0 == ";" })
            .compactMap { $0.firstMatch(of: pattern).map { String($0.1) } }
    }

    /// What would make a core depend on the moment, on chance, on the processor, or on what the device is doing.
    static func impureSymbols(_ files: [SourceFile]) -> [String] {
        let forbidden: [(String, String)] = [
            ("a clock", #"\bDate\b|\bContinuousClock\b|\bSuspendingClock\b|\bclock_gettime\b"#),
            ("randomness of its own", #"\bSystemRandomNumberGenerator\b"#),
            ("randomness of its own", #"\.(?:random|randomElement|shuffled)\s*\((?![^)]*\busing\s*:)"#),
            ("randomness of its own", #"\.shuffle\s*\(\s*\)"#),
            ("a hash that differs in each process", #"\bHasher\b|\.hashValue\b"#),
            ("concurrency", #"\bTask\s*(?:\.detached)?\s*[\{(<]|\bDispatchQueue\b|\bThread\b|\bawait\b|\bactor\b"#),
            ("output", #"\b(?:print|debugPrint|dump)\s*\("#),
            ("floating point", #"\b(?:Double|Float|Float16|Float32|Float64|Float80|CGFloat)\b"#),
            ("a trap on input", #"\btry!|\bfatalError\s*\(|\bas!"#),
        ]
        return files.filter { file in pureImports.keys.contains { file.path.hasPrefix($0) } }.flatMap { file in
            // This file repeats psutil's arithmetic on an app's own floats. No other device must reach the same result.
            let allowed = file.name == "PsutilHandles.swift" ? "floating point" : nil
            return forbidden.filter { $0.0 != allowed }.flatMap { what, pattern in
                file.lines(matching: pattern).map { "\(file):\($0) uses \(what)" }
            }
        }
    }

    static let fileLimit = 450
    static let functionLimit = 80

    static func oversized(_ files: [SourceFile]) -> [String] {
        files.flatMap { file -> [String] in
            let count = file.text.split(separator: "\n", omittingEmptySubsequences: false).count - 1
            let long = SwiftCode.functions(in: file.code).filter { $0.length > functionLimit }
                .map { "\(file):\($0.line): \($0.name) has \($0.length) lines, at most \(functionLimit) are allowed" }
            return (count > fileLimit ? ["\(file) has \(count) lines, at most \(fileLimit) are allowed"] : []) + long
        }
    }

    /// Tasks woken or cancelled under a lock. Waking takes the task's own lock; whoever cancels that task holds it while
    /// the task's cancellation handler waits for ours.
    static func wakersUnderLock(_ files: [SourceFile]) -> [String] {
        let wakers: Set<String> = ["yield", "resume", "cancel"]
        return files.flatMap { file in
            SwiftCode.closures(of: "withLock", in: file.code).flatMap { line, words in
                zip(words, words.dropFirst()).filter { $0.0 == "." && wakers.contains($0.1) }
                    .map { "\(file):\(line): .\($0.1) under a lock: take out what is to be woken, then wake it" }
            }
        }
    }

    /// Where the planner's ``SafetyChecks`` are defined: nothing else in Sources may make other ones than the strict.
    static let safetyChecks = "Sources/planner/Core/Chain/SafetyChecks.swift"

    /// Code that could ship with a safety check replaced, and files that speak of mutants: those belong to Tests.
    static func weakenedChecks(_ files: [SourceFile]) -> [String] {
        let patterns = [
            #"\bSafetyChecks\s*(?:\.\s*init\b|\()"#, #"\b(?:var\s+\w+\s*:|inout)\s*SafetyChecks\b"#,
            #"\bvar\s+\w+\s*=\s*SafetyChecks\b"#,
        ]
        return files.flatMap { file -> [String] in
            let makers = file.path == safetyChecks ? [] : Set(patterns.flatMap { file.lines(matching: $0) }).sorted()
            let mutants = file.lines(matching: "[mM]utant", in: \.text)
            return makers.map { "\(file):\($0) can replace a safety check: only Tests may" }
                + mutants.map { "\(file):\($0) names a mutant, which only Tests may know" }
        }
    }

    /// `Tests` has the folders of `Sources`: a test that is named after a file lies where that file lies.
    static func strayTests(_ tests: [SourceFile], sources: [SourceFile]) -> [String] {
        func folders(_ file: SourceFile) -> [Substring] { file.path.split(separator: "/").dropFirst().dropLast() }
        return tests.compactMap { test in
            let name = test.name.replacing("Tests.swift", with: ".swift")
            let places = sources.filter { $0.name == name && folders($0).first == folders(test).first }.map(folders)
            guard let place = places.first, !places.contains(folders(test)) else { return nil }
            return "\(test) tests a file of Sources/\(place.joined(separator: "/")): move it there"
        }
    }

    static func untidy(_ files: [SourceFile]) -> [String] {
        files.flatMap { file -> [String] in
            var found = file.lines(matching: #"\btry!"#).map { "\(file):\($0) has try!" }
            for line in file.lines(matching: #"\b(?:TODO|FIXME|XXX|HACK)\b"#, in: \.text) {
                found.append("\(file):\(line) leaves work for later: do it, or write down why not")
            }
            if file.name.firstMatch(of: /(?:Manager|Util|Utils|Utilities|Helper|Helpers)\.swift$/) != nil {
                found.append("\(file) is named for nothing: name what it is")
            }
            return found
        }
    }
}
