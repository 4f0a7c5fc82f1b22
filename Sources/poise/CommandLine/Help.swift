import Runtime

/// Finds the command that the user means, and shows its help from help.txt, which `make reference` writes.
enum Help {
    private static let longestWord = 40
    private static let helpWords = ["help", "--help", "-h"]
    /// What clients before version 0.5 have added to a command, in place of a ``Handover``.
    private static let oldClientFlags = ["--resolved", "--built", "--card-free"]

    /// - Throws: with the nearest names.
    private static func command(named word: String) throws(Failure) -> UserCommand {
        if let found = CommandTable.command(named: word) { return found }
        try refuse(word)
        let shown = String(word.prefix(longestWord))
        let near = nearestCommands(to: shown.lowercased())
        let suggestion = near.isEmpty ? "" : "did you mean \(near.joined(separator: " or "))? "
        throw Failure(
            "there is no command \(Table.printable(shown.quotedForShell)): \(suggestion)poise help lists them")
    }

    /// - Throws: if this command or flag of Docker Compose makes no sense in a cluster.
    private static func refuse(_ words: String) throws(Failure) {
        if let reason = ComposeDifferences.refusal(of: words) { throw Failure("\(words) is not possible: \(reason)") }
    }

    /// For words that the parser has not understood.
    ///
    /// - Throws: if it knows more of one of them than that there is no such option.
    static func explain(unknownAmong words: [String], of verb: String) throws(Failure) {
        guard !words.contains(where: oldClientFlags.contains) else {
            throw Failure(
                "nothing was changed, because your copy of poise is older than this device's \(CommandFolder.version). "
                    + "Run the new installer with --client, or copy \(CommandFolder.path)/portable/poise from here")
        }
        for word in words where word.hasPrefix("-") { try refuse("\(verb) \(word.prefix { $0 != "=" })") }
    }

    /// Shows that of a command and perhaps one of its own, of `--all`, or else the first screen.
    ///
    /// - Throws: if there is no such command.
    static func show(_ invocation: Invocation) throws {
        let words = (helpWords.contains(invocation.verb) ? [] : [invocation.verb]) + invocation.words
        let first = words.first.flatMap { helpWords.contains($0) ? nil : $0 }
        let name = try first.map { $0 == "--all" ? $0 : try command(named: $0).name } ?? "poise"
        guard let text = topic("\(name) \(words.dropFirst().first ?? "")") ?? topic(name) else {
            throw Failure("the help is missing in \(CommandFolder.path): start the installer again")
        }
        Terminal.say(text)
    }

    private static func topic(_ name: String) -> String? {
        let file = Files.bytes(of: "\(CommandFolder.path)/parts/help.txt") ?? []
        let lines = file.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        guard let title = lines.firstIndex(of: Array("== \(name)".utf8)[...]) else { return nil }
        let own = lines[(title + 1)...].prefix { !$0.starts(with: "== ".utf8) }
        return own.map { String(decoding: $0, as: UTF8.self) }.joined(separator: "\n").trimmed
    }

    /// Those that the fewest wrong, missing or swapped letters lead to, or that people know under this word from other
    /// programs.
    static func nearestCommands(to word: String) -> [String] {
        let (shortestPrefix, shortWord) = (3, 4)
        let distances = CommandTable.commands.map { command in
            let isBegun = word.count >= shortestPrefix && command.name.hasPrefix(word)
            return command.mistakes.contains(word) ? 0 : isBegun ? 1 : distance(Array(word), Array(command.name))
        }
        guard !word.isEmpty, let least = distances.min(), least <= (word.count <= shortWord ? 1 : 2) else { return [] }
        return zip(CommandTable.commands, distances).filter { $1 == least }.map(\.0.name)
    }

    /// That of Damerau and Levenshtein.
    private static func distance(_ a: [Character], _ b: [Character]) -> Int {
        var table = (0...a.count).map { i in (0...b.count).map { j in i + j } }
        for i in a.indices {
            for j in b.indices {
                let replaced = table[i][j] + (a[i] == b[j] ? 0 : 1)
                let isSwapped = i > 0 && j > 0 && a[i] == b[j - 1] && a[i - 1] == b[j]
                let swapped = isSwapped ? table[i - 1][j - 1] + 1 : replaced
                table[i + 1][j + 1] = min(table[i][j + 1] + 1, table[i + 1][j] + 1, replaced, swapped)
            }
        }
        return table[a.count][b.count]
    }
}
