"""Applications for `interop applications`, with librdkafka: ACTION BOOTSTRAP TOPIC [NAME..]."""

import itertools
import os
import sys
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition

action, bootstrap, topic, *names = sys.argv[1:]
servers = {"bootstrap.servers": bootstrap}


def list_partitions(client):
    return sorted(client.list_topics(topic, timeout=60).topics[topic].partitions)


def transact():
    """Each transactional id commits a message to every partition, twice a second. After a failure it begins anew."""
    producers = {}
    for number, name in enumerate(itertools.cycle(names)):
        try:
            if name not in producers:
                producers[name] = Producer({**servers, "transactional.id": name})
                producers[name].init_transactions(10)
            producer = producers[name]
            producer.begin_transaction()
            for partition in list_partitions(producer):
                producer.produce(topic, f"{number}-{partition}", partition=partition)
            producer.commit_transaction(10)
            print("committed", name)
        except KafkaException as error:
            print("failed", name, error)
            del producers[name]
        time.sleep(0.25)


def produce():
    """An idempotent producer that sends each number once, until there is a file `stop`."""

    def report(error, message):
        print("failed" if error else "acknowledged", message.value().hex())

    producer = Producer({**servers, "enable.idempotence": True, "message.timeout.ms": 15000})
    for number in itertools.takewhile(lambda _: not os.path.exists("stop"), itertools.count()):
        producer.produce(topic, str(number), key=str(number), on_delivery=report)
        producer.poll(0)
        time.sleep(0.02)
    producer.flush(60)
    # After restarts of brokers librdkafka can hang while it frees a client (its issue 4131).
    os._exit(0)


def consume():
    consumer = Consumer({**servers, "group.id": names[0], "auto.commit.interval.ms": 1000, "on_commit": lambda *_: print("committed")})
    consumer.subscribe([topic])
    while True:
        consumer.consume(1000, 0.2)


def read():
    """Prints what is committed. It fails if the end of a partition is not reached within a minute."""
    consumer = Consumer({**servers, "group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True})
    unread = set(list_partitions(consumer))
    consumer.assign([TopicPartition(topic, it, OFFSET_BEGINNING) for it in unread])
    while unread:
        message = consumer.poll(60)
        if not message.error():
            print("message", message.value()[:16].hex())
        elif message.error().code() == KafkaError._PARTITION_EOF:
            unread.discard(message.partition())


{"transact": transact, "produce": produce, "consume": consume, "read": read}[action]()
