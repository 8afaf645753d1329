"""Applications for the scenarios about the roll call: traffic.py BOOTSTRAP ROLE..

A role is a call of one of the functions below, such as `write("orders", 5)`, and runs in a thread of its own. It may wait for a file
in the working directory, and prints a line whenever it succeeds or fails. Those that use librdkafka log in with SCRAM as $USER_NAME.
"""

import itertools
import os
import socket
import struct
import subprocess
import sys
import threading
import time

from confluent_kafka import OFFSET_END, Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

bootstrap, *roles = sys.argv[1:]
LOGIN = {
    "bootstrap.servers": bootstrap,
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "SCRAM-SHA-512",
    "sasl.username": os.environ["USER_NAME"],
    "sasl.password": "secret",
    "log_level": 0,
}


def say(*words):
    os.write(1, (" ".join(map(str, words)) + "\n").encode())


def wait_for(file):
    while file and not os.path.exists(file):
        time.sleep(0.1)


def has_come(file):
    return file is not None and os.path.exists(file)


def write(topic, per_second, partition=-1, since=None, until=None, count=None, seconds_old=0, is_due=lambda second: True):
    """`is_due` gets the seconds since the role's start, and says whether to write then."""
    wait_for(since)
    # A job that is refused must end soon. Other producers wait out a slow restart.
    producer = Producer({**LOGIN, "message.timeout.ms": 20000 if count else 300000})
    began = time.time()
    for number in range(count) if count else itertools.count():
        if has_come(until):
            break
        if is_due(time.time() - began):
            timestamp = int((time.time() - seconds_old) * 1000)
            report = lambda error, _: say("failed" if error else "written", topic)
            producer.produce(topic, b"x", key=str(number), partition=partition, timestamp=timestamp, on_delivery=report)
        producer.poll(0)
        time.sleep(1 / per_second)
    producer.flush(30)
    say("ended", topic)


def read(topic, group, commit_seconds=5, since=None, until=None, delay=0):
    wait_for(since)
    time.sleep(delay)
    consumer = Consumer({**LOGIN, "group.id": group, "auto.commit.interval.ms": commit_seconds * 1000, "session.timeout.ms": 10000})
    consumer.subscribe([topic])
    while not has_come(until):
        if any(not message.error() for message in consumer.consume(500, 0.5)):
            say("read", group)
    consumer.close()


def follow(topic, partitions):
    """Keeps its offsets elsewhere, as many sinks do."""
    consumer = Consumer({**LOGIN, "group.id": "unused", "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, number, OFFSET_END) for number in range(partitions)])
    while True:
        if any(not message.error() for message in consumer.consume(500, 0.5)):
            say("read", topic)


def kill_member(topic, group, when):
    """A member of the group in another process, which is killed."""
    role = f"read({topic!r}, {group!r}, until={when!r} + '-never')"
    member = subprocess.Popen([sys.executable, sys.argv[0], bootstrap, role], stdin=subprocess.PIPE)
    wait_for(when)
    member.kill()


def administer(action, since=None):
    """`action` gets an admin client, and returns its futures."""
    wait_for(since)
    admin = AdminClient(LOGIN)
    for future in action(admin).values():
        try:
            future.result(60)
            say("administered")
        except KafkaException as error:
            say("failed", error)


def text(value):
    return struct.pack(">h", len(value)) + value


def short_text(value):
    return bytes([len(value) + 1]) + value


def send_to_all(key, version, body, every, since=None, until=None):
    """Sends a request that no library would, to each broker."""
    wait_for(since)
    while not has_come(until):
        for server in bootstrap.split(","):
            host, port = server.rsplit(":", 1)
            request = struct.pack(">hhi", key, version, 1) + text(b"traffic") + body
            try:
                with socket.create_connection((host, port), 5) as connection:
                    connection.sendall(struct.pack(">i", len(request)) + request)
                    say("answered" if connection.recv(1000) else "closed", server)
            except OSError as error:
                say("failed", server, error)
        time.sleep(every)


def check_health(every):
    """Asks for a mechanism that the listener lacks, so its login has always failed."""
    send_to_all(17, 1, text(b"PLAIN"), every)


def produce_with_version_2(every, since):
    send_to_all(0, 2, struct.pack(">hii", 1, 1000, 0), every, since)


def commit_without_topic_id(every, since, until=None):
    """OffsetCommit 10 names a topic by its id. A client that leaves it out is told that the id is unknown."""
    partition = struct.pack(">iqi", 0, 1, -1) + b"\0\0"
    topics = b"\2" + bytes(16) + b"\2" + partition + b"\0"
    send_to_all(8, 10, b"\0" + short_text(b"console") + struct.pack(">i", -1) + short_text(b"") + b"\0" + topics + b"\0", every, since, until)


for role in roles:
    threading.Thread(target=eval, args=(role, globals()), daemon=True).start()
# The parent keeps this pipe open, so no process outlives its scenario.
sys.stdin.read()
os._exit(0)
