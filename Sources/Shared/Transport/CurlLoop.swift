import CCurl
import CCurlOptions
import CLinux
import Contracts
import Glibc
import Synchronization

/// An event loop that lets libcurl work on its thread. It calls the function whenever the file is readable, until the
/// function returns false.
public typealias TransferHost = (Int32, @escaping @Sendable () -> Bool) -> Void

/// Lets libcurl work until neither a client nor the reader of a response uses it any more.
final class CurlLoop: Sendable {
    private let driver = CurlDriver()

    /// - Parameter host: nil for a thread of its own.
    init(host: TransferHost?) {
        guard let host else {
            driver.startThread()
            return
        }
        host(driver.epoll) { [driver] in driver.work(waits: false) }
    }

    deinit { driver.stop() }

    func add(_ transfer: Transfer) { driver.command(.add(transfer)) }
    func unpause(_ transfer: Transfer) { driver.command(.unpause(transfer)) }
    func cancel(_ transfer: Transfer) { driver.command(.cancel(transfer)) }
}

/// Tells libcurl which of its sockets are ready, so that a message costs the same with any number of connections. One
/// thread calls ``work(waits:)``. Others hand it commands.
private final class CurlDriver: @unchecked Sendable {
    enum Command {
        case add(Transfer)
        case unpause(Transfer)
        case cancel(Transfer)
    }

    private struct Inbox {
        var commands: [Command] = []
        var stopped = false
    }

    /// Connections to one server at most; further transfers wait for one to be free.
    private static let connectionsPerServer = 128
    private static let eventsAtOnce: Int32 = 32
    /// So often libcurl's timeouts are handled in a row, before its sockets have their turn.
    private static let timeoutsAtOnce = 4
    private static let ready = {
        // Told to leave signals alone, libcurl doesn't keep a TLS library's writes to a closed connection from raising one.
        signal(SIGPIPE, SIG_IGN)
        return curl_global_init(Int(CURL_GLOBAL_DEFAULT))
    }()

    /// It is readable when there is work: for a socket, a command or a deadline.
    let epoll = epoll_create1(Int32(EPOLL_CLOEXEC))
    private let alarm = eventfd(0, Int32(EFD_CLOEXEC | EFD_NONBLOCK))
    private let timer = create_timer_file(CLOCK_MONOTONIC, O_CLOEXEC)
    private let multi: UnsafeMutableRawPointer
    private let inbox = Mutex(Inbox())
    // Used by the working thread alone.
    private var transfers: [UnsafeMutableRawPointer: Transfer] = [:]
    private var timerEnd: Int64 = 0

    init() {
        guard Self.ready == CURLE_OK, let multi = curl_multi_init(), min(epoll, alarm, timer) >= 0 else {
            preconditionFailure("the system has no memory or no file handles for libcurl")
        }
        self.multi = multi
        poise_curl_multi_set_long(multi, CURLMOPT_MAX_HOST_CONNECTIONS, Self.connectionsPerServer)
        let watcher: curl_socket_callback = { _, socket, wanted, context, _ in
            let input = wanted & CURL_POLL_IN == 0 ? 0 : EPOLLIN.rawValue
            let output = wanted & CURL_POLL_OUT == 0 ? 0 : EPOLLOUT.rawValue
            return CurlDriver.watch(socket, for: input | output, in: Int32(Int(bitPattern: context))) ? 0 : -1
        }
        poise_curl_multi_set_watcher(multi, watcher, UnsafeMutableRawPointer(bitPattern: Int(epoll)))
        // Each write and each expiry is reported once, so nobody has to read these two.
        for file in [alarm, timer] { Self.watch(file, for: EPOLLIN.rawValue | EPOLLET.rawValue, in: epoll) }
    }

    deinit { for file in [epoll, alarm, timer] { close(file) } }

    @discardableResult
    private static func watch(_ file: Int32, for events: UInt32, in epoll: Int32) -> Bool {
        var event = epoll_event(events: events, data: epoll_data(fd: file))
        guard events != 0 else {
            epoll_ctl(epoll, EPOLL_CTL_DEL, file, nil)
            return true
        }
        return [EPOLL_CTL_MOD, EPOLL_CTL_ADD].contains { epoll_ctl(epoll, $0, file, &event) == 0 }
    }

    func command(_ command: Command) {
        let isFirst = inbox.withLock { inbox in
            inbox.commands.append(command)
            return inbox.commands.count == 1
        }
        if isFirst { eventfd_write(alarm, 1) }
    }

    /// The last word of the loop's owner: no command can follow.
    func stop() {
        inbox.withLock { $0.stopped = true }
        eventfd_write(alarm, 1)
    }

    func startThread() {
        var thread = pthread_t()
        let argument = Unmanaged.passRetained(self).toOpaque()
        let status = pthread_create(
            &thread, nil,
            { argument in
                guard let argument else { return nil }
                let driver = Unmanaged<CurlDriver>.fromOpaque(argument).takeRetainedValue()
                while driver.work(waits: true) {}
                return nil
            }, argument)
        precondition(status == 0, "the system has no thread for libcurl (error \(status))")
        pthread_detach(thread)
    }

    /// - Returns: false when it has ended.
    func work(waits: Bool) -> Bool {
        var events = [epoll_event](repeating: epoll_event(), count: Int(Self.eventsAtOnce))
        let count = epoll_wait(epoll, &events, Self.eventsAtOnce, waits ? -1 : 0)
        guard obey() else {
            for transfer in transfers.values { end(transfer, .failure(CancellationError())) }
            curl_multi_cleanup(multi)
            return false
        }
        var running: Int32 = 0
        for event in events.prefix(Int(max(0, count))) where event.data.fd != alarm && event.data.fd != timer {
            curl_multi_socket_action(multi, event.data.fd, 0, &running)
        }
        for _ in 0..<Self.timeoutsAtOnce where curlTimeout == 0 {
            curl_multi_socket_action(multi, CURL_SOCKET_TIMEOUT, 0, &running)
        }
        collect()
        wake(within: min(endStalled(), curlTimeout))
        return true
    }

    /// Milliseconds until libcurl has something to do without an event.
    private var curlTimeout: Int64 {
        var milliseconds = -1
        curl_multi_timeout(multi, &milliseconds)
        return milliseconds < 0 ? .max : Int64(milliseconds)
    }

    /// A timer that ends too early is left as it is: to set it costs as much as the needless turn.
    private func wake(within milliseconds: Int64) {
        let now = Self.now()
        guard timerEnd <= now || now + milliseconds < timerEnd else { return }
        timerEnd = now + milliseconds
        // Zero would stop the timer.
        let nanoseconds = Int(milliseconds % 1_000) * 1_000_000 + 1
        set_timer_file(timer, 0, [0, 0, Int(milliseconds / 1_000), nanoseconds], nil)
    }

    /// Performs what was commanded; false once nobody can command any more.
    private func obey() -> Bool {
        let (commands, stopped) = inbox.withLock { inbox in
            defer { inbox.commands = [] }
            return (inbox.commands, inbox.stopped)
        }
        for command in commands {
            switch command {
            case .add(let transfer):
                transfers[transfer.easy] = transfer
                transfer.touch(at: Self.now())
                if curl_multi_add_handle(multi, transfer.easy) != CURLM_OK {
                    end(transfer, .failure(HTTPClientError.invalidRequest("libcurl is out of memory")))
                }
            case .unpause(let transfer):
                guard transfers[transfer.easy] != nil else { continue }
                transfer.touch(at: Self.now())
                curl_easy_pause(transfer.easy, CURLPAUSE_CONT)
            case .cancel(let transfer):
                if transfers[transfer.easy] != nil { end(transfer, .failure(CancellationError())) }
            }
        }
        return !stopped
    }

    private func collect() {
        var left: Int32 = 0
        while let message = curl_multi_info_read(multi, &left) {
            guard message.pointee.msg == CURLMSG_DONE, let easy = message.pointee.easy_handle,
                let transfer = transfers[easy]
            else { continue }
            let code = message.pointee.data.result
            end(transfer, code == CURLE_OK ? .success(()) : .failure(Self.error(code, transfer)))
        }
    }

    /// Ends the transfers on which no byte has flowed for too long, and says for how many milliseconds none will be due.
    ///
    /// libcurl's own low-speed limit can't tell a heartbeat of one byte every few seconds from silence.
    private func endStalled() -> Int64 {
        let now = Self.now()
        var rest: Int64 = 60_000
        for transfer in transfers.values {
            guard let due = transfer.stallsAt(now: now) else { continue }
            if due <= now {
                end(transfer, .failure(HTTPClientError.timedOut(transfer.endpoint)))
            } else {
                rest = min(rest, due - now)
            }
        }
        return rest
    }

    private func end(_ transfer: Transfer, _ result: Result<Void, any Error>) {
        curl_multi_remove_handle(multi, transfer.easy)
        transfers[transfer.easy] = nil
        transfer.finish(result)
    }

    private static func error(_ code: CURLcode, _ transfer: Transfer) -> HTTPClientError {
        var system = 0
        poise_curl_get_long(transfer.easy, CURLINFO_OS_ERRNO, &system)
        var words = String(cString: curl_easy_strerror(code))
        // Only of TLS it says more than the code does.
        if transfer.endpoint.hasTLS || code == CURLE_PEER_FAILED_VERIFICATION, transfer.errorText[0] != 0 {
            words = String(cString: transfer.errorText)
        }
        if code == CURLE_SSL_PINNEDPUBKEYNOTMATCH, case .device(_, _, let key?) = transfer.endpoint {
            return .untrusted(transfer.endpoint, "it has another key than \(key.short)")
        }
        switch code {
        case CURLE_COULDNT_CONNECT, CURLE_COULDNT_RESOLVE_HOST:
            return .unreachable(
                transfer.endpoint, system == 0 ? words : String(cString: strerror(Int32(truncatingIfNeeded: system))))
        case CURLE_OPERATION_TIMEDOUT: return .timedOut(transfer.endpoint)
        case CURLE_PEER_FAILED_VERIFICATION, CURLE_SSL_CONNECT_ERROR, CURLE_SSL_CERTPROBLEM, CURLE_SSL_CACERT_BADFILE,
            CURLE_SSL_ISSUER_ERROR, CURLE_SSL_CIPHER:
            return .untrusted(transfer.endpoint, words)
        case CURLE_GOT_NOTHING, CURLE_RECV_ERROR, CURLE_SEND_ERROR:
            guard case .device = transfer.endpoint, !transfer.hasAnswer else { fallthrough }
            return .broken(
                transfer.endpoint,
                "it closed the connection without an answer, as a device does if this one is neither a member of its cluster nor invited (\(words))"
            )
        default: return .broken(transfer.endpoint, words)
        }
    }

    /// Milliseconds of the monotonic clock.
    private static func now() -> Int64 {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return Int64(time.tv_sec) * 1_000 + Int64(time.tv_nsec) / 1_000_000
    }
}
