"""One use of a Kafka cluster by one of Python's clients: LIBRARY ACTION BOOTSTRAP [TOPIC..].

It prints `TOPIC ok`, or `TOPIC` and the error, for each topic. `testbench/go/main.go` does the same with Go's clients.
"""

import os
import sys
import time

WITHIN = 8
HOURS_2 = 2 * 3600 * 1000
# A message that compression does not shorten is sent without it.
MESSAGE = b"client" * 100


class Librdkafka:
    def __init__(self, bootstrap, version):
        import confluent_kafka.admin

        self.kafka = confluent_kafka
        self.settings = {"bootstrap.servers": bootstrap, "log_level": 0}
        if version:
            self.settings.update({"api.version.request": False, "broker.version.fallback": version})
        self.admin = confluent_kafka.admin.AdminClient(self.settings)

    def write(self, topic, ahead=0, compression="none"):
        errors = ["no answer"]
        producer = self.kafka.Producer({**self.settings, "compression.type": compression})
        stamp = {"timestamp": int(time.time() * 1000) + ahead} if ahead else {}
        producer.produce(topic, MESSAGE, partition=0, on_delivery=lambda error, _: errors.append(error), **stamp)
        producer.flush(WITHIN)
        if errors[-1]:
            raise RuntimeError(errors[-1])

    def write_ahead(self, topic):
        self.write(topic, HOURS_2)

    def read(self, topic, count):
        consumer = self.kafka.Consumer({**self.settings, "group.id": "clients", "enable.auto.commit": False})
        consumer.assign([self.kafka.TopicPartition(topic, 0, self.kafka.OFFSET_BEGINNING)])
        for _ in range(count):
            message = consumer.poll(WITHIN)
            if message is None or message.error():
                raise RuntimeError(message and message.error() or "no message")
        return consumer

    def use(self, topic):
        self.write(topic)
        self.read(topic, 1)

    def write_and_commit(self, topic):
        self.write(topic)
        self.write(topic, compression="gzip")
        self.read(topic, 2).commit(offsets=[self.kafka.TopicPartition(topic, 0, 1)], asynchronous=False)

    def resume(self, topic):
        [committed] = self.read(topic, 2).committed([self.kafka.TopicPartition(topic, 0)], 4 * WITHIN)
        if committed.offset != 1:
            raise RuntimeError(f"the committed offset is {committed.offset}")

    def transact(self, topic):
        """Creates the file `open` once a transaction is, and commits it when that file is gone."""
        producer = self.kafka.Producer({**self.settings, "transactional.id": "clients", "transaction.timeout.ms": 900_000})
        producer.init_transactions(4 * WITHIN)
        producer.begin_transaction()
        producer.produce(topic, MESSAGE, partition=0)
        producer.flush(WITHIN)
        open("open", "w").close()
        while os.path.exists("open"):
            producer.poll(0.2)
        producer.commit_transaction(4 * WITHIN)
        self.read(topic, 1)

    def create(self, topic):
        self.admin.create_topics([self.kafka.admin.NewTopic(topic, 1, 1)], request_timeout=WITHIN)[topic].result()

    def grow(self, topic):
        self.admin.create_partitions([self.kafka.admin.NewPartitions(topic, 2)], request_timeout=WITHIN)[topic].result()

    def delete(self, topic):
        self.admin.delete_topics([topic], request_timeout=WITHIN)[topic].result()


class KafkaPython:
    def __init__(self, bootstrap, version):
        import kafka

        self.kafka = kafka
        self.settings = {"bootstrap_servers": bootstrap}
        if version:
            self.settings["api_version"] = tuple(map(int, version.split(".")))
        self.client = None

    def admin(self):
        self.client = self.client or self.kafka.KafkaAdminClient(request_timeout_ms=WITHIN * 1000, **self.settings)
        return self.client

    def use(self, topic):
        producer = self.kafka.KafkaProducer(max_block_ms=WITHIN * 1000, **self.settings)
        producer.send(topic, b"client", partition=0).get(WITHIN)
        consumer = self.kafka.KafkaConsumer(auto_offset_reset="earliest", consumer_timeout_ms=WITHIN * 1000, **self.settings)
        consumer.assign([self.kafka.TopicPartition(topic, 0)])
        next(consumer)

    def create(self, topic):
        self.admin().create_topics([self.kafka.admin.NewTopic(topic, 1, 1)])

    def grow(self, topic):
        self.admin().create_partitions({topic: self.kafka.admin.NewPartitions(2)})

    def delete(self, topic):
        self.admin().delete_topics([topic])


def main(name, action, bootstrap, *topics):
    library, _, version = name.partition("@")
    client = {"librdkafka": Librdkafka, "kafka-python": KafkaPython}[library](bootstrap, version)
    act = getattr(client, action.replace("-", "_"))
    for topic in topics:
        try:
            act(topic)
            print(topic, "ok", flush=True)
        except Exception as error:
            print(topic, " ".join(f"{type(error).__name__} {error}".split())[:160], flush=True)


main(*sys.argv[1:])
