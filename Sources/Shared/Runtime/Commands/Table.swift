import Glibc

/// A table with aligned columns, for a terminal.
public struct Table: Sendable {
    private let header: [String]
    private let rows: [[String]]
    private let rightAligned: Set<Int>

    /// - Parameters:
    ///   - rows: a missing cell is empty. Control characters are shown as `?`: names come from other devices and must not
    ///     control the terminal.
    ///   - rightAligned: indices of columns with numbers.
    public init(_ header: [String], _ rows: [[String]], rightAligned: Set<Int> = []) {
        self.header = header
        self.rows = rows.map { row in
            header.indices.map { $0 < row.count ? Self.printable(row[$0]) : "" }
        }
        self.rightAligned = rightAligned
    }

    /// The header and the rows, with two spaces between columns. On a terminal, lines end at its edge.
    public var text: String {
        let width = Self.terminalWidth
        let all = [header] + rows
        let widths = header.indices.map { column in all.map { $0[column].count }.max() ?? 0 }
        return all.map { row in
            var line = ""
            for (column, cell) in row.enumerated() {
                let blanks = String(repeating: " ", count: widths[column] - cell.count)
                line += rightAligned.contains(column) ? blanks + cell : cell + blanks
                line += "  "
            }
            while line.last == " " { line.removeLast() }
            if let width, line.count > width { return line.prefix(width - 1) + "…" }
            return line
        }.joined(separator: "\n")
    }

    /// nil if the output is not a terminal, or doesn't tell its width.
    private static var terminalWidth: Int? {
        var size = winsize()
        guard ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0, size.ws_col > 20 else { return nil }
        return Int(size.ws_col)
    }

    /// A text of another device or an app, with `?` in the place of control characters.
    public static func printable(_ text: String) -> String {
        var shown = String.UnicodeScalarView()
        for scalar in text.unicodeScalars {
            let isControl = [.control, .format, .lineSeparator, .paragraphSeparator].contains(
                scalar.properties.generalCategory)
            shown.append(isControl ? "?" : scalar)
        }
        return String(shown)
    }
}
