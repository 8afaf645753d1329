"""librdkafka, through its makers' binding, for testbench/src/twin/clients.rs.

Each line of stdin is a call, which gets a thread and clients of its own. Each line of stdout has the number of a call,
and its answers by question.
"""

import json
import logging
import os
import sys
import threading
import time
import warnings

import confluent_kafka as kafka
from confluent_kafka import KafkaError, KafkaException, TopicPartition
from confluent_kafka import admin as types

# Which of these the last retry gets depends on timing.
TIMEOUTS = {"_TIMED_OUT", "_MSG_TIMED_OUT", "_TIMED_OUT_QUEUE", "_TRANSPORT"}

OUTPUT = threading.Lock()

# Errors are answers here, and must not be printed.
QUIET = logging.Logger("librdkafka")
QUIET.disabled = True


def name_of(failure):
    """The name of an error. Its text is left out, because it differs between releases."""
    error = failure.args[0] if isinstance(failure, KafkaException) else None
    if not isinstance(error, KafkaError):
        return repr(failure)
    return "REQUEST_TIMED_OUT" if error.name() in TIMEOUTS else error.name()


def results(futures):
    return [future.result() for future in futures.values()]


class Session:
    """The clients of one call. They are new, so that no answer depends on what an earlier call has cached."""

    def __init__(self, call):
        self.timeout = call["timeout_ms"] / 1000
        self.errors = []
        self.settings = {
            "bootstrap.servers": call["bootstrap"],
            "socket.timeout.ms": call["timeout_ms"],
            "enable.metrics.push": False,
            "logger": QUIET,
            "error_cb": self.errors.append,
        }
        if call["user"]:
            self.settings["security.protocol"] = "SASL_PLAINTEXT"
            self.settings["sasl.mechanism"] = "SCRAM-SHA-256"
            self.settings["sasl.username"] = call["user"]
            self.settings["sasl.password"] = call["password"]
        self.admin = types.AdminClient(self.settings)
        self.metadata = self.log_in()

    def log_in(self):
        """librdkafka retries a refused login until its timeout, and reports the refusal only to a callback."""
        deadline = time.monotonic() + self.timeout
        while True:
            try:
                return self.admin.list_topics(timeout=0.5)
            except KafkaException:
                self.admin.poll(0)
                for error in self.errors:
                    if error.code() == KafkaError._AUTHENTICATION:
                        raise KafkaException(error)
                if time.monotonic() > deadline:
                    raise

    def consumer(self, group):
        return kafka.Consumer({
            **self.settings,
            "group.id": group,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "fetch.wait.max.ms": 20,
        })

    def read_to_the_end(self, consumer):
        read, ended, deadline = [], set(), time.monotonic() + self.timeout
        while not ended or len(ended) < len(consumer.assignment()):
            if time.monotonic() > deadline:
                raise KafkaException(KafkaError(KafkaError._TIMED_OUT))
            message = consumer.poll(0.05)
            if message is None:
                continue
            if not message.error():
                read.append(message)
            elif message.error().code() == KafkaError._PARTITION_EOF:
                ended.add((message.topic(), message.partition()))
            else:
                raise KafkaException(message.error())
        return read


class Requests(Session):
    """A method for each `Request` of testbench/src/twin/request.rs that librdkafka has. It may return a detail."""

    def create_topic(self, topic, assignment, partitions, replication_factor, configs, validate_only):
        if assignment:
            new = types.NewTopic(topic, len(assignment), replica_assignment=assignment, config=configs)
        else:
            new = types.NewTopic(topic, partitions or -1, replication_factor or -1, config=configs)
        results(self.admin.create_topics([new], validate_only=validate_only, operation_timeout=self.timeout - 1))

    def delete_topic(self, topic):
        results(self.admin.delete_topics([topic], operation_timeout=self.timeout - 1))

    def add_partitions(self, topic, total, assignment):
        new = types.NewPartitions(topic, total, assignment) if assignment else types.NewPartitions(topic, total)
        results(self.admin.create_partitions([new], operation_timeout=self.timeout - 1))

    def elect_leader(self, topic, partition, unclean):
        kind = kafka.ElectionType.UNCLEAN if unclean else kafka.ElectionType.PREFERRED
        elected = self.admin.elect_leaders(kind, [TopicPartition(topic, partition)])
        for error in elected.result().values():
            if error:
                raise KafkaException(error)

    def delete_records(self, topic, partition, before):
        results(self.admin.delete_records([TopicPartition(topic, partition, before)], operation_timeout=self.timeout - 1))

    def alter_config(self, resource, name, operation, key, value):
        if operation == "REPLACE":
            results(self.admin.alter_configs([types.ConfigResource(resource, name, set_config={key: value})]))
        else:
            entry = types.ConfigEntry(key, value, incremental_operation=types.AlterConfigOpType[operation])
            results(self.admin.incremental_alter_configs([types.ConfigResource(resource, name, incremental_configs=[entry])]))

    def alter_acl(self, remove, resource, name, pattern, principal, operation, permission):
        # librdkafka calls the cluster a broker.
        fields = ("BROKER" if resource == "CLUSTER" else resource, name, pattern, principal, "*", operation, permission)
        if remove:
            return f"{len(results(self.admin.delete_acls([types.AclBindingFilter(*fields)]))[0])} removed"
        results(self.admin.create_acls([types.AclBinding(*fields)]))

    def alter_password(self, user, mechanism, iterations, password):
        mechanism = types.ScramMechanism[mechanism]
        change = types.UserScramCredentialDeletion(user, mechanism)
        if password is not None:
            change = types.UserScramCredentialUpsertion(user, types.ScramCredentialInfo(mechanism, iterations), password.encode())
        results(self.admin.alter_user_scram_credentials([change]))

    def produce(self, topic, partition, messages, transactional_id, abort):
        more = {"enable.idempotence": True, "message.timeout.ms": int(self.timeout * 1000), "linger.ms": 0}
        producer = kafka.Producer({**self.settings, **more, **({"transactional.id": transactional_id} if transactional_id else {})})
        if transactional_id:
            producer.init_transactions(self.timeout)
            producer.begin_transaction()
        errors = []
        # One at a time, so that the first error ends the request.
        for message in map(str, messages):
            if not any(errors):
                producer.produce(topic, message, message, partition, on_delivery=lambda error, _: errors.append(error))
                producer.flush()
        if transactional_id:
            (producer.abort_transaction if abort or any(errors) else producer.commit_transaction)(self.timeout)
        if any(errors):
            raise KafkaException(errors[-1])

    def consume(self, group, topic):
        consumer = self.consumer(group)
        try:
            consumer.subscribe([topic])
            read = self.read_to_the_end(consumer)
            last = {it.partition(): TopicPartition(topic, it.partition(), it.offset() + 1) for it in read}
            if last:
                consumer.commit(offsets=list(last.values()), asynchronous=False)
            return f"{len(read)} messages"
        finally:
            consumer.close()

    def delete_group(self, group):
        results(self.admin.delete_consumer_groups([group]))


class Survey(Session):
    """Asks a cluster everything that librdkafka can see: the `Survey` of testbench/src/twin/clients.rs."""

    def ask(self, assigned, readable, brokers):
        self.answers = {"cluster: brokers": str(sorted(self.metadata.brokers))}
        questions = {
            "topics": lambda: self.topics(assigned),
            "configs": self.configs,
            "access control": self.acls,
            "users": self.users,
            "groups": self.groups,
            "messages": lambda: self.messages(readable),
        }
        for what, question in questions.items():
            try:
                question()
            except KafkaException as failure:
                self.answers[f"cluster: error for {what}"] = name_of(failure)
        return self.answers

    def put(self, topic, partition, what, value):
        self.answers[f"topic {topic}: {what} of partition {partition}"] = str(value)

    def topics(self, assigned):
        for name, topic in self.metadata.topics.items():
            partitions = [topic.partitions[number] for number in sorted(topic.partitions)]
            self.answers[f"topic {name}: replicas by partition"] = str([len(it.replicas) for it in partitions])
            for it in partitions if name in assigned else []:
                self.put(name, it.id, "replicas", it.replicas)
                self.put(name, it.id, "leader", it.leader)
                self.put(name, it.id, "ISR", sorted(it.isrs))

    def configs(self):
        resources = [types.ConfigResource("TOPIC", name) for name in self.metadata.topics]
        for resource, configs in (self.admin.describe_configs(resources) if resources else {}).items():
            for entry in configs.result().values():
                source = types.ConfigSource(entry.source).name
                self.answers[f"topic {resource.name}: config {entry.name}"] = f"{entry.value} from {source}"

    def acls(self):
        for binding in self.admin.describe_acls(types.AclBindingFilter("ANY", None, "ANY", None, None, "ANY", "ANY")).result():
            self.answers[f"acl: {binding}"] = "exists"

    def users(self):
        for user, described in self.admin.describe_user_scram_credentials().result().items():
            for info in described.scram_credential_infos:
                self.answers[f"user {user}: iterations of {info.mechanism.name}"] = str(info.iterations)

    def groups(self):
        listed = self.admin.list_consumer_groups().result()
        if listed.errors:
            raise KafkaException(listed.errors[0])
        for group in listed.valid:
            asked = [kafka.ConsumerGroupTopicPartitions(group.group_id)]
            for it in results(self.admin.list_consumer_group_offsets(asked))[0].topic_partitions:
                self.put(it.topic, it.partition, f"offset of group {group.group_id}", it.offset)

    def messages(self, readable):
        topics = [topic for name, topic in self.metadata.topics.items() if name in readable]
        messages = {(topic.topic, it.id): [] for topic in topics for it in topic.partitions.values() if it.leader >= 0}
        if not messages:
            return
        consumer = self.consumer("survey")
        try:
            consumer.assign([TopicPartition(*partition, kafka.OFFSET_BEGINNING) for partition in messages])
            for it in self.read_to_the_end(consumer):
                messages[it.topic(), it.partition()].append(int(it.value()))
        finally:
            consumer.close()
        for partition, values in messages.items():
            self.put(*partition, "messages", values)


def answer(call):
    try:
        if "survey" in call:
            answers = Survey(call).ask(**call["survey"])
        else:
            detail = getattr(Requests(call), call["request"].pop("kind"))(**call["request"])
            answers = {"answer": f"OK: {detail}" if detail else "OK"}
    except Exception as failure:
        answers = {"answer": name_of(failure)}
    with OUTPUT:
        print(json.dumps({"id": call["id"], "answers": answers}), flush=True)


warnings.simplefilter("ignore", DeprecationWarning)
for line in sys.stdin:
    threading.Thread(target=answer, args=(json.loads(line),)).start()
os._exit(0)
