import Contracts
import Testing

@testable import Transport

@Suite struct MailTests {
    private func mail(to receiver: String = "you@example.org", _ subject: String, _ text: String) -> Mail {
        Mail(
            host: "127.0.0.1", port: 1, hasTLS: false, user: nil, password: nil, from: "site@example.org", to: receiver,
            subject: subject, text: text)
    }

    /// Names of apps and devices come from others.
    @Test func nothingInASubjectOrTextBecomesAHeader() throws {
        let subject = "attic\r\nBcc: all@example.org " + String(repeating: "é", count: 60)
        let content = String(decoding: mail(subject, "line\r\n.\r\nQUIT").content(date: "now"), as: UTF8.self)
        let parts = content.components(separatedBy: "\r\n\r\n")
        #expect(parts.count == 2 && !content.contains("Bcc") && !content.contains("QUIT"))
        #expect(content.components(separatedBy: "\r\n").allSatisfy { $0.utf8.count <= 78 })
        #expect(
            Base64Bytes.decode(parts[1].filter { !$0.isNewline }).map { String(decoding: $0, as: UTF8.self) }
                == "line\r\n.\r\nQUIT")
    }

    @Test func eachMessageHasAnIDOfItsOwn() {
        let ids = (0..<2).compactMap { _ in
            String(decoding: mail("a", "b").content(date: "now"), as: UTF8.self).components(separatedBy: "\r\n")
                .first { $0.wholeMatch(of: /Message-ID: <[0-9a-f]{32}@example\.org>/) != nil }
        }
        #expect(Set(ids).count == 2)
    }

    @Test func anAddressWithACommandIsRefused() async {
        await #expect(throws: HTTPClientError.self) {
            try await HTTPClient().send(mail(to: "you@example.org>\r\nRCPT TO:<x@y", "a", "b"))
        }
    }
}

extension String {
    fileprivate func components(separatedBy separator: String) -> [String] {
        var (parts, rest) = ([String](), Array(utf8)[...])
        let mark = Array(separator.utf8)
        var current: [UInt8] = []
        while let byte = rest.first {
            if rest.starts(with: mark) {
                parts.append(String(decoding: current, as: UTF8.self))
                current = []
                rest = rest.dropFirst(mark.count)
            } else {
                current.append(byte)
                rest = rest.dropFirst()
            }
        }
        return parts + [String(decoding: current, as: UTF8.self)]
    }
}
