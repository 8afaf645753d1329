"""Uses brokers as README.md describes, with a client for Python, with kcat, or with librdkafka alone.

The first arguments are `confluent-kafka-python`, `kafka-python`, `aiokafka`, `kcat PROGRAM` or `librdkafka LIBRARY`.
"""

import ctypes
import functools
import importlib
import os
import subprocess
import sys
import threading
import time

TOPIC = "releases"
USER = "client"
PASSWORD = "client-secret"
WITHIN = 30
MECHANISMS = {"plain": "PLAIN", "scram": "SCRAM-SHA-512"}

# The broker lists a client's name only while it is connected.
connected = []
children = []


def configure_librdkafka(login, address):
    settings = {"bootstrap.servers": address}
    if login == "mtls":
        settings["security.protocol"] = "SSL"
        settings["ssl.ca.location"] = "certificate.pem"
        settings["ssl.certificate.location"] = "certificate.pem"
        settings["ssl.key.location"] = "key.pem"
    elif login in MECHANISMS:
        settings["security.protocol"] = "SASL_PLAINTEXT"
        settings["sasl.mechanisms"] = MECHANISMS[login]
        settings["sasl.username"] = USER
        settings["sasl.password"] = PASSWORD
    return settings


def configure_python(login, address):
    settings = {"bootstrap_servers": address}
    if login == "mtls":
        import ssl

        settings["security_protocol"] = "SSL"
        settings["ssl_context"] = ssl.create_default_context(cafile="certificate.pem")
        settings["ssl_context"].load_cert_chain("certificate.pem", "key.pem")
    elif login in MECHANISMS:
        settings["security_protocol"] = "SASL_PLAINTEXT"
        settings["sasl_mechanism"] = MECHANISMS[login]
        settings["sasl_plain_username"] = USER
        settings["sasl_plain_password"] = PASSWORD
    return settings


def use_confluent_kafka(kafka, group, login, address):
    settings = configure_librdkafka(login, address)
    results = []

    def note_refused_login(error):
        if error.code() == kafka.KafkaError._AUTHENTICATION:
            results.append(error)

    producer = kafka.Producer({**settings, "error_cb": note_refused_login})
    producer.produce(TOPIC, group.encode(), on_delivery=lambda error, _: results.append(error))
    while not results:
        producer.poll(0.1)
    if results[0]:
        raise RuntimeError(results[0].str())
    consumer = kafka.Consumer({**settings, "group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False})
    connected.extend([producer, consumer])
    consumer.subscribe([TOPIC])
    while True:
        message = consumer.poll(1)
        if message and message.value() == group.encode():
            consumer.commit(message, asynchronous=False)
            return


def use_kafka_python(kafka, group, login, address):
    settings = configure_python(login, address)
    # After a login 1.4.6 may hold back its first request until a timer wakes it, at any broker.
    settings["metadata_max_age_ms"] = 1000
    producer = kafka.KafkaProducer(**settings)
    producer.send(TOPIC, group.encode()).get()
    consumer = kafka.KafkaConsumer(TOPIC, group_id=group, auto_offset_reset="earliest", enable_auto_commit=False, **settings)
    connected.extend([producer, consumer])
    for message in consumer:
        if message.value == group.encode():
            consumer.commit()
            return


def use_aiokafka(kafka, group, login, address):
    import asyncio

    async def use():
        settings = configure_python(login, address)
        producer = kafka.AIOKafkaProducer(**settings)
        await producer.start()
        await producer.send_and_wait(TOPIC, group.encode())
        consumer = kafka.AIOKafkaConsumer(TOPIC, group_id=group, auto_offset_reset="earliest", enable_auto_commit=False, **settings)
        connected.extend([producer, consumer])
        await consumer.start()
        async for message in consumer:
            if message.value == group.encode():
                await consumer.commit()
                return

    asyncio.new_event_loop().run_until_complete(use())


def use_kcat(program, group, login, address):
    command = [program, "-b", address]
    for key, value in configure_librdkafka(login, address).items():
        command += ["-X", f"{key}={value}"]
    producer = subprocess.run([*command, "-P", "-t", TOPIC], input=group + "\n", capture_output=True, text=True, timeout=WITHIN)
    if producer.returncode != 0:
        raise RuntimeError(producer.stderr)
    options = ["-u", "-X", "auto.offset.reset=earliest", "-X", "auto.commit.interval.ms=100", "-G", group, TOPIC]
    consumer = subprocess.Popen([*command, *options], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
    children.append(consumer)
    if group + "\n" not in consumer.stdout:
        raise RuntimeError("the consumer has ended")


class Message(ctypes.Structure):
    """The beginning of `rd_kafka_message_t`."""

    _fields_ = [
        ("error", ctypes.c_int),
        ("topic", ctypes.c_void_p),
        ("partition", ctypes.c_int32),
        ("payload", ctypes.c_void_p),
        ("length", ctypes.c_size_t),
    ]


def use_librdkafka(library, group, login, address):
    producer_type = 0
    consumer_type = 1
    any_partition = -1
    copy_payload = 2
    authentication_error = -169
    reason = ctypes.create_string_buffer(512)
    results = []

    def call(name, result, *arguments):
        function = library["rd_kafka_" + name]
        function.restype = result
        value = function(*arguments)
        return ctypes.c_void_p(value) if result is ctypes.c_void_p else value

    def require_success(code):
        if code:
            raise RuntimeError(call("err2str", ctypes.c_char_p, code).decode())

    @ctypes.CFUNCTYPE(None, ctypes.c_void_p, ctypes.POINTER(Message), ctypes.c_void_p)
    def note_delivery(_client, message, _opaque):
        results.append(message.contents.error)

    @ctypes.CFUNCTYPE(None, ctypes.c_void_p, ctypes.c_int, ctypes.c_char_p, ctypes.c_void_p)
    def note_refused_login(_client, code, text, _opaque):
        print(group, text.decode(), file=sys.stderr)
        if code == authentication_error:
            results.append(code)

    def create(kind, more):
        config = call("conf_new", ctypes.c_void_p)
        for key, value in {**configure_librdkafka(login, address), **more}.items():
            if call("conf_set", ctypes.c_int, config, key.encode(), value.encode(), reason, ctypes.c_size_t(len(reason))):
                raise RuntimeError(reason.value.decode())
        call("conf_set_dr_msg_cb", None, config, note_delivery)
        call("conf_set_error_cb", None, config, note_refused_login)
        client = call("new", ctypes.c_void_p, kind, config, reason, ctypes.c_size_t(len(reason)))
        if not client:
            raise RuntimeError(reason.value.decode())
        return client

    connected.extend([note_delivery, note_refused_login])
    payload = group.encode()
    producer = create(producer_type, {})
    topic = call("topic_new", ctypes.c_void_p, producer, TOPIC.encode(), None)
    call("produce", ctypes.c_int, topic, any_partition, copy_payload, payload, ctypes.c_size_t(len(payload)), None, ctypes.c_size_t(0), None)
    while not results:
        call("poll", ctypes.c_int, producer, 100)
    require_success(results[0])

    consumer = create(consumer_type, {"group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": "false"})
    topics = call("topic_partition_list_new", ctypes.c_void_p, 1)
    call("topic_partition_list_add", ctypes.c_void_p, topics, TOPIC.encode(), any_partition)
    require_success(call("subscribe", ctypes.c_int, consumer, topics))
    while True:
        message = call("consumer_poll", ctypes.POINTER(Message), consumer, 1000)
        if message and not message.contents.error and ctypes.string_at(message.contents.payload, message.contents.length) == payload:
            require_success(call("commit_message", ctypes.c_int, consumer, message, 0))
            return


def load(arguments):
    """Takes the arguments that choose the client."""
    client = arguments.pop(0)
    if client == "kcat":
        return functools.partial(use_kcat, arguments.pop(0))
    if client == "librdkafka":
        return functools.partial(use_librdkafka, ctypes.CDLL(arguments.pop(0)))
    if client == "confluent-kafka-python":
        return functools.partial(use_confluent_kafka, importlib.import_module("confluent_kafka"))
    if client == "kafka-python":
        return functools.partial(use_kafka_python, importlib.import_module("kafka"))
    return functools.partial(use_aiokafka, importlib.import_module("aiokafka"))


def main(arguments):
    use = load(arguments)
    results = {}

    def attempt(group, login, address):
        try:
            use(group, login, address)
            results[group] = "ok"
        except Exception as error:
            results[group] = " ".join(f"{type(error).__name__} {error}".split())

    threads = {}
    for argument in arguments:
        group, login, address = argument.split(",")
        threads[group] = threading.Thread(target=attempt, args=(group, login, address), daemon=True)
        threads[group].start()
    deadline = time.monotonic() + WITHIN
    for group, thread in threads.items():
        thread.join(max(0, deadline - time.monotonic()))
        print(group, results.get(group, "timed out"), flush=True)
    sys.stdin.read()
    for child in children:
        child.kill()
    # Clients that were refused would wait for their messages.
    os._exit(0)


main(sys.argv[1:])
