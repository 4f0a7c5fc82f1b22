import Glibc

/// A text file that a simulation writes line by line.
final class TextFile {
    struct Failure: Error, CustomStringConvertible {
        var description: String
        init(_ attempt: String) { description = "\(attempt): \(String(cString: strerror(errno)))" }
    }

    private let file: UnsafeMutablePointer<FILE>
    private let name: String

    /// - Parameter option: the option that names the file, for errors.
    init(_ path: String, _ option: String, header: String? = nil) throws {
        name = "\(option) \(path)"
        guard let file = fopen(path, "we") else { throw Failure("\(name) can't be written") }
        self.file = file
        if let header { try write(header) }
    }

    /// Standard output.
    init() throws {
        name = "standard output"
        guard let file = fdopen(dup(STDOUT_FILENO), "w") else { throw Failure("\(name) can't be written") }
        self.file = file
    }

    /// Adds a line.
    func write(_ line: String) throws {
        guard fputs(line, file) >= 0, fputc(0x0A, file) >= 0 else { throw Failure("\(name) can't be written") }
    }

    /// - Throws: also if an earlier line could not be stored.
    func close() throws {
        guard fclose(file) == 0 else { throw Failure("\(name) can't be written") }
    }

    /// Calls `body` with the file's bytes, piece by piece.
    static func read(_ path: String, _ body: (ArraySlice<UInt8>) throws -> Void) throws {
        guard let file = fopen(path, "re") else { throw Failure("it can't be opened") }
        defer { fclose(file) }
        var chunk = [UInt8](repeating: 0, count: 1 << 20)
        while case let count = fread(&chunk, 1, chunk.count, file), count > 0 { try body(chunk[..<count]) }
        guard ferror(file) == 0 else { throw Failure("it can't be read") }
    }

    /// Whether both paths name one regular file, or will when it is created.
    static func isSame(_ one: String, _ other: String) -> Bool {
        var (a, b) = (stat(), stat())
        guard stat(one, &a) == 0, stat(other, &b) == 0 else { return one == other }
        return a.st_dev == b.st_dev && a.st_ino == b.st_ino && a.st_mode & S_IFMT == S_IFREG
    }
}
