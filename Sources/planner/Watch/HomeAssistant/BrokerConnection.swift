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

/// A connection to an MQTT broker. libmosquitto keeps it in a thread of its own and connects again by itself.
///
/// Nothing waits for a broker that is away: after each connection everything is published anew.
final class BrokerConnection: Sendable {
    /// What happened, for one reader.
    enum Event: Sendable {
        case connected
        case message(topic: String, text: String)
    }

    /// Messages that wait for the reader at most.
    private static let eventLimit = 256
    private static let library = mosquitto_lib_init()

    let events: AsyncStream<Event>
    private let inlet: AsyncStream<Event>.Continuation
    private let hasConnection = Mutex(false)
    private let address: BrokerAddress
    /// It is safe to use from several threads.
    private nonisolated(unsafe) let handle: OpaquePointer

    /// - Parameters:
    ///   - name: the client's ID, unique at the broker.
    ///   - will: what the broker publishes when this device is lost.
    init(_ address: BrokerAddress, name: String, will: (topic: String, text: String)) throws {
        _ = Self.library
        guard let handle = mosquitto_new(name, true, nil) else {
            throw SystemProgramError("libmosquitto has no memory")
        }
        self.handle = handle
        self.address = address
        (events, inlet) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(Self.eventLimit))
        mosquitto_will_set(handle, will.topic, Int32(will.text.utf8.count), will.text, 1, true)
        if let user = address.user { mosquitto_username_pw_set(handle, user, address.password) }
        if address.hasTLS { mosquitto_tls_set(handle, nil, "/etc/ssl/certs", nil, nil, nil) }
        mosquitto_reconnect_delay_set(handle, 1, 60, true)
        mosquitto_user_data_set(handle, Unmanaged.passUnretained(self).toOpaque())
        mosquitto_connect_callback_set(handle) { _, context, code in BrokerConnection.from(context)?.changed(code == 0)
        }
        mosquitto_disconnect_callback_set(handle) { _, context, _ in BrokerConnection.from(context)?.changed(false) }
        mosquitto_message_callback_set(handle) { _, context, message in
            guard let message, let topic = message.pointee.topic else { return }
            let text = UnsafeRawBufferPointer(start: message.pointee.payload, count: Int(message.pointee.payloadlen))
            BrokerConnection.from(context)?.inlet.yield(
                .message(topic: String(cString: topic), text: String(decoding: text, as: UTF8.self)))
        }
    }

    deinit {
        mosquitto_disconnect(handle)
        mosquitto_loop_stop(handle, true)
        mosquitto_destroy(handle)
    }

    private static func from(_ context: UnsafeMutableRawPointer?) -> BrokerConnection? {
        context.map { Unmanaged<BrokerConnection>.fromOpaque($0).takeUnretainedValue() }
    }

    private func changed(_ isConnected: Bool) {
        hasConnection.withLock { $0 = isConnected }
        if isConnected { inlet.yield(.connected) }
    }

    var isConnected: Bool { hasConnection.withLock { $0 } }

    /// Begins to connect. libmosquitto goes on by itself only if the first try reaches the broker's host, so call it again until then.
    /// - Returns: whether libmosquitto goes on.
    func start() -> Bool {
        guard mosquitto_connect_async(handle, address.host, address.port, 60) == MOSQ_ERR_SUCCESS.rawValue else {
            return false
        }
        return mosquitto_loop_start(handle) == MOSQ_ERR_SUCCESS.rawValue
    }

    func subscribe(to topic: String) { mosquitto_subscribe(handle, nil, topic, 1) }

    /// Publishes a text that the broker keeps for later readers.
    func publish(_ text: String, to topic: String) {
        mosquitto_publish(handle, nil, topic, Int32(text.utf8.count), text, 1, true)
    }
}
