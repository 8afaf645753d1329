"""The applications of the scenario two-weeks. They speak Kafka's protocol themselves, because 3,000 real consumers
would need a larger machine. It runs on the lab's Python 3.11.

    applications.py leave-groups COUNT      commits once for each of that many groups
    applications.py consume GROUP..         commits the end of `orders` every second; a group named `solo-*` has no member
    applications.py export NAME VERSION     writes one message to `exports` at broker1 with Produce v2, and prints the outcome
"""

import socket
import struct
import sys
import time
import zlib
from dataclasses import dataclass
from typing import Any

PRODUCE, LIST_OFFSETS, METADATA, OFFSET_COMMIT, FIND_COORDINATOR, JOIN_GROUP, SYNC_GROUP, API_VERSIONS = (
    0,
    2,
    3,
    8,
    10,
    11,
    14,
    18,
)
ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID, REBALANCE_IN_PROGRESS = 22, 25, 27
BROKERS = ["broker1", "broker2", "broker3"]
TOPIC = "orders"


class KafkaError(Exception):
    """An error code in a response."""


def text(value: str) -> bytes:
    return struct.pack(">h", len(value)) + value.encode()


def blob(value: bytes) -> bytes:
    return struct.pack(">i", len(value)) + value


def array(*items: bytes) -> bytes:
    return struct.pack(">i", len(items)) + b"".join(items)


@dataclass
class Response:
    rest: bytes

    def read(self, layout: str) -> tuple[Any, ...]:
        values = struct.unpack_from(">" + layout, self.rest)
        self.rest = self.rest[struct.calcsize(">" + layout) :]
        return values

    def read_text(self) -> str:
        length = max(self.read("h")[0], 0)
        return bytes(self.read(f"{length}s")[0]).decode()

    def read_array(self) -> range:
        return range(self.read("i")[0])

    def read_error(self) -> None:
        if code := self.read("h")[0]:
            raise KafkaError(code)

    def enter_only_topic(self) -> range:
        """Reads up to the partitions of a response about one topic."""
        self.read_array()
        self.read_text()
        return self.read_array()


connections: dict[str, socket.socket] = {}


def receive(connection: socket.socket, length: int) -> bytes:
    received = b""
    while len(received) < length:
        if not (part := connection.recv(length - len(received))):
            raise ConnectionResetError("the broker has closed the connection")
        received += part
    return received


def call(host: str, key: int, version: int, body: bytes) -> Response:
    if host not in connections:
        connections[host] = socket.create_connection((host, 9092), timeout=15)
    connection = connections[host]
    try:
        connection.sendall(blob(struct.pack(">hhi", key, version, 1) + text("two-weeks") + body))
        (length,) = struct.unpack(">i", receive(connection, 4))
        return Response(receive(connection, length)[4:])
    except OSError:
        connections.pop(host).close()
        raise


def call_any(key: int, version: int, body: bytes) -> Response:
    try:
        return call(BROKERS[0], key, version, body)
    except OSError:
        BROKERS.append(BROKERS.pop(0))
        raise


def read_ends() -> dict[int, int]:
    """The latest offset of each partition."""
    metadata = call_any(METADATA, 0, array(text(TOPIC)))
    hosts = {}
    for _ in metadata.read_array():
        (node,) = metadata.read("i")
        hosts[node] = metadata.read_text()
        metadata.read("i")
    metadata.read_array()
    metadata.read_error()
    metadata.read_text()

    ends = {}
    for _ in metadata.read_array():
        _, partition, leader = metadata.read("hii")
        for _ in ("replicas", "in sync"):
            metadata.read(f"{len(metadata.read_array())}i")
        if leader in hosts:
            question = struct.pack(">i", -1) + array(text(TOPIC) + array(struct.pack(">iq", partition, -1)))
            offsets = call(hosts[leader], LIST_OFFSETS, 1, question)
            offsets.enter_only_topic()
            offsets.read("i")
            offsets.read_error()
            ends[partition] = offsets.read("qq")[1]
    return ends


@dataclass
class Group:
    name: str
    has_member: bool = False
    member: str = ""
    generation: int = -1

    def find_coordinator(self) -> str:
        found = call_any(FIND_COORDINATOR, 0, text(self.name))
        found.read_error()
        found.read("i")
        return found.read_text()

    def join(self, coordinator: str, partitions: list[int]) -> None:
        subscription = struct.pack(">h", 0) + array(text(TOPIC)) + blob(b"")
        timeouts = struct.pack(">ii", 45_000, 5_000)
        protocols = text("consumer") + array(text("range") + blob(subscription))
        joined = call(coordinator, JOIN_GROUP, 2, text(self.name) + timeouts + text(self.member) + protocols)
        joined.read("i")
        joined.read_error()
        (generation,) = joined.read("i")
        _protocol, _leader, self.member = joined.read_text(), joined.read_text(), joined.read_text()

        numbers = array(*(struct.pack(">i", partition) for partition in partitions))
        assignment = text(self.member) + blob(struct.pack(">h", 0) + array(text(TOPIC) + numbers) + blob(b""))
        sender = text(self.name) + struct.pack(">i", generation) + text(self.member)
        call(coordinator, SYNC_GROUP, 0, sender + array(assignment)).read_error()
        self.generation = generation

    def commit(self, offsets: dict[int, int]) -> None:
        """A commit also counts as a heartbeat."""
        coordinator = self.find_coordinator()
        try:
            if self.has_member and self.generation < 0:
                self.join(coordinator, list(offsets))
            sender = text(self.name) + struct.pack(">i", self.generation) + text(self.member) + struct.pack(">q", -1)
            partitions = array(*(struct.pack(">iq", *offset) + text("") for offset in offsets.items()))
            committed = call(coordinator, OFFSET_COMMIT, 2, sender + array(text(TOPIC) + partitions))
            for _ in committed.enter_only_topic():
                committed.read("i")
                committed.read_error()
        except KafkaError as error:
            if error.args[0] in (ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID, REBALANCE_IN_PROGRESS):
                self.generation = -1
            if error.args[0] == UNKNOWN_MEMBER_ID:
                self.member = ""
            raise


def leave_groups(count: int) -> None:
    # The first request makes the brokers create the topic for offsets, and its coordinators need a moment.
    deadline = time.monotonic() + 300
    done = 0
    while done < count:
        try:
            Group(f"idle-{done:04}").commit({0: 0})
            done += 1
        except (OSError, KafkaError) as error:
            if time.monotonic() > deadline:
                sys.exit(f"only {done} groups have committed: {error!r}")
            time.sleep(1)


def consume(names: list[str]) -> None:
    groups = [Group(name, has_member=not name.startswith("solo-")) for name in names]
    while True:
        try:
            ends = read_ends()
            for group in groups:
                group.commit(ends)
        except (OSError, KafkaError) as error:
            print(repr(error), flush=True)
        time.sleep(1)


def export(name: str, version: str) -> str:
    # This version has tagged fields in its header and its body, and lengths that are one too high (KIP-482, KIP-511).
    software = b"".join(bytes([len(word) + 1]) + word.encode() for word in (name, version))
    call("broker1", API_VERSIONS, 3, b"\0" + software + b"\0").read_error()

    message = struct.pack(">bbqi", 1, 0, int(time.time() * 1000), -1) + blob(b"the day's figures")
    messages = struct.pack(">q", 0) + blob(struct.pack(">I", zlib.crc32(message)) + message)
    request = struct.pack(">hi", -1, 10_000) + array(text("exports") + array(struct.pack(">i", 0) + blob(messages)))
    try:
        produced = call("broker1", PRODUCE, 2, request)
    except ConnectionResetError:
        return "refused"
    produced.enter_only_topic()
    produced.read("i")
    produced.read_error()
    return "written"


match sys.argv[1:]:
    case ["leave-groups", count]:
        leave_groups(int(count))
    case ["consume", *names]:
        consume(names)
    case ["export", name, version]:
        print(export(name, version))
    case _:
        sys.exit(__doc__)
