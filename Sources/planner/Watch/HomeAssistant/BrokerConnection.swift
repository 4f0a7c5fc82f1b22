import CMosquitto
import FoundationEssentials
import Glibc
import Runtime
import Synchronization

/// The address of an MQTT broker: `mqtt://USER:PASSWORD@HOST:PORT`, or `mqtts://` with TLS.
struct BrokerAddress: Sendable, Equatable {
    var host: String
    var port: Int32
    var user: String?
    var password: String?
    var hasTLS: Bool

    /// - Throws: `SettingError`.
    init(_ text: String) throws {
        guard let parts = URLComponents(string: text), ["mqtt", "mqtts"].contains(parts.scheme), let host = parts.host,
            !host.isEmpty, (1...65_535).contains(parts.port ?? 1)
        else {
            throw SettingError(
                "POISE_MQTT (or --mqtt) is not the address of a broker: write mqtt://HOST, mqtt://USER:PASSWORD@HOST:PORT, or mqtts:// with TLS"
            )
        }
        hasTLS = parts.scheme == "mqtts"
        self.host = host
        port = Int32(parts.port ?? (hasTLS ? 8_883 : 1_883))
        (user, password) = (parts.user, parts.password)
    }
}

/// A connection to an MQTT broker, which a thread of its own makes again and again.
///
/// libmosquitto's own thread is not used: it tries only the first address of a name, and ends for good at an error of TLS.
/// Nothing waits for a broker that is away: after each connection everything is published anew.
final class BrokerConnection: Sendable {
    /// Orders that wait for the reader, topics that are remembered, and seconds between two tries: at most.
    private static let orderLimit = 256
    private static let topicLimit = 20_000
    private static let longestPause: UInt32 = 16
    private static let library = mosquitto_lib_init()

    private struct State {
        /// Why there is no connection; nil while there is one.
        var failure: String? = "it doesn't answer"
        /// Hashes of what the broker keeps, by topic.
        var retained: [String: Int] = [:]
        var pause: UInt32 = 1
        var isClosed = false
    }

    /// What others write to the topic for orders while this device listens.
    let orders: AsyncStream<String>
    private let inlet: AsyncStream<String>.Continuation
    private let state = Mutex(State())
    private let address: BrokerAddress
    private let orderTopic: String
    private let filters: [String]
    /// It is safe to use from several threads.
    private nonisolated(unsafe) let handle: OpaquePointer

    /// Begins to connect, and goes on until ``close()``.
    ///
    /// - Parameters:
    ///   - name: the client's ID, unique at the broker.
    ///   - will: what the broker publishes when the connection ends.
    ///   - filters: the topics to listen to, `orderTopic` among them.
    init(
        _ address: BrokerAddress, name: String, will: (topic: String, text: String), filters: [String],
        orderTopic: String
    ) throws {
        _ = Self.library
        guard let handle = mosquitto_new(name, true, nil) else {
            throw SystemProgramError("libmosquitto has no memory")
        }
        (self.handle, self.address, self.filters, self.orderTopic) = (handle, address, filters, orderTopic)
        (orders, inlet) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(Self.orderLimit))
        mosquitto_threaded_set(handle, true)
        mosquitto_will_set(handle, will.topic, Int32(will.text.utf8.count), will.text, 1, true)
        if let user = address.user { mosquitto_username_pw_set(handle, user, address.password) }
        if address.hasTLS { mosquitto_tls_set(handle, nil, "/etc/ssl/certs", nil, nil, nil) }
        mosquitto_user_data_set(handle, Unmanaged.passUnretained(self).toOpaque())
        mosquitto_connect_callback_set(handle) { _, context, code in
            if code == 0 { BrokerConnection.from(context).connected() }
        }
        mosquitto_message_callback_set(handle) { _, context, message in
            if let message { BrokerConnection.from(context).receive(message.pointee) }
        }
        var thread = pthread_t()
        let status = pthread_create(
            &thread, nil,
            { context in
                Unmanaged<BrokerConnection>.fromOpaque(context!).takeRetainedValue().keepConnected()
                return nil
            }, Unmanaged.passRetained(self).toOpaque())
        guard status == 0 else { throw SystemProgramError("there is no thread for the MQTT broker") }
        pthread_detach(thread)
    }

    /// It says no goodbye, because the broker would then drop the will.
    deinit { mosquitto_destroy(handle) }

    func close() { state.withLock { $0.isClosed = true } }

    private static func from(_ context: UnsafeMutableRawPointer?) -> BrokerConnection {
        Unmanaged<BrokerConnection>.fromOpaque(context!).takeUnretainedValue()
    }

    private func keepConnected() {
        var isOpen: Bool { !state.withLock { $0.isClosed } }
        while isOpen {
            var code = mosquitto_connect(handle, address.host, address.port, 30)
            while code == MOSQ_ERR_SUCCESS.rawValue, isOpen { code = mosquitto_loop(handle, 1_000, 1) }
            let failure =
                switch code {
                case MOSQ_ERR_CONN_REFUSED.rawValue: "it refuses this device: check user and password in POISE_MQTT"
                case MOSQ_ERR_TLS.rawValue: "TLS fails: it needs a certificate of a public CA for this name"
                default: String(cString: mosquitto_strerror(code))
                }
            let pause = state.withLock { state in
                defer { state.pause = min(2 * state.pause, Self.longestPause) }
                state.failure = failure
                return state.pause
            }
            sleep(pause)
        }
    }

    private func connected() {
        state.withLock { ($0.failure, $0.retained, $0.pause) = (nil, [:], 1) }
        for filter in filters { mosquitto_subscribe(handle, nil, filter, 0) }
    }

    private func receive(_ message: mosquitto_message) {
        let topic = String(cString: message.topic)
        let bytes = UnsafeRawBufferPointer(start: message.payload, count: Int(message.payloadlen))
        let text = String(decoding: bytes, as: UTF8.self)
        guard topic == orderTopic else { return note(text, at: topic) }
        // The broker repeats a retained order at each connection.
        if !message.retain, (1...1_024).contains(bytes.count) { inlet.yield(text) }
    }

    private func note(_ text: String, at topic: String) {
        state.withLock { state in
            guard state.retained[topic] != nil || state.retained.count < Self.topicLimit else { return }
            state.retained[topic] = text.isEmpty ? nil : text.hashValue
        }
    }

    /// Why there is no connection; nil while there is one.
    var failure: String? { state.withLock { $0.failure } }

    /// Those for which the broker keeps a text, also from other devices and from earlier times.
    var topics: [String] { state.withLock { Array($0.retained.keys) } }

    func keeps(_ text: String, at topic: String) -> Bool { state.withLock { $0.retained[topic] == text.hashValue } }

    /// Publishes a text that the broker keeps for later readers. An empty one removes the topic.
    func publish(_ text: String, to topic: String) {
        note(text, at: topic)
        // With a higher quality of service, libmosquitto would send old texts after the next connection.
        mosquitto_publish(handle, nil, topic, Int32(text.utf8.count), text, 0, true)
    }
}
