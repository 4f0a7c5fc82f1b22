"""The connection to Mosquitto."""

from collections.abc import Callable

from paho.mqtt.client import Client
from paho.mqtt.enums import CallbackAPIVersion

HOST = "mqtt"
#: A subscriber notices within this time that the broker has started elsewhere.
KEEPALIVE_SECONDS = 10


def connect(topic: str, receive: Callable[[str, bytes], None]) -> Client:
    """Connects in a thread, again and again. That thread calls `receive` with each message's topic and payload."""
    client = Client(CallbackAPIVersion.VERSION2)
    client.on_connect = lambda *_: client.subscribe(topic)
    client.on_message = lambda _client, _data, message: receive(message.topic, message.payload)
    client.reconnect_delay_set(max_delay=KEEPALIVE_SECONDS)
    client.connect_async(HOST, keepalive=KEEPALIVE_SECONDS)
    client.loop_start()
    return client
