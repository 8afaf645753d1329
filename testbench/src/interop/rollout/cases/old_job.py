"""A job that writes one message with version 2 of Produce, which Kafka 4 no longer has.

The arguments are a topic, and the HOST:PORT of each broker. It prints `written` if one of them has taken the message.
"""

import socket
import struct
import sys
import time
import zlib


def encode_string(text: str) -> bytes:
    return struct.pack(">h", len(text)) + text.encode()


def encode_bytes(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


def encode_request(topic: str) -> bytes:
    """One message in format 1 and without a key, for partition 0, with acks=all."""
    message = struct.pack(">bbqi", 1, 0, int(time.time() * 1000), -1) + encode_bytes(b"monthly")
    messages = struct.pack(">q", 0) + encode_bytes(struct.pack(">I", zlib.crc32(message)) + message)
    header = struct.pack(">hhi", 0, 2, 1) + encode_string("monthly-job")
    body = struct.pack(">hii", -1, 10_000, 1) + encode_string(topic) + struct.pack(">ii", 1, 0)
    return encode_bytes(header + body + encode_bytes(messages))


def write(topic: str, address: str) -> str:
    host, port = address.rsplit(":", 1)
    with socket.create_connection((host, int(port)), timeout=30) as connection:
        connection.sendall(encode_request(topic))
        # Before the error are the size, the correlation id, two counts, the topic and the partition.
        length = 5 * 4 + len(encode_string(topic)) + 2
        answer = connection.makefile("rb").read(length)
    if len(answer) < length:
        return "closed"
    (error,) = struct.unpack(">h", answer[-2:])
    return "written" if error == 0 else f"error {error}"


def main() -> None:
    topic, *addresses = sys.argv[1:]
    results = {write(topic, address) for address in addresses}
    print("written" if "written" in results else ", ".join(sorted(results)))


if __name__ == "__main__":
    main()
