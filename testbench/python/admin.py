"""librdkafka creates topics for the scenario `unnoticed`. The arguments and the output are those of `testbench/go/admin`."""

import sys

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, NewTopic

PATIENCE = 90

LOGINS = {
    "scram": {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": "worker",
        "sasl.password": "users-secret",
    },
    "mtls": {
        "security.protocol": "SSL",
        "ssl.ca.location": "ca.pem",
        "ssl.certificate.location": "client.crt",
        "ssl.key.location": "client.key",
    },
}


def create(login: str, open_addresses: set[str], bootstrap: str, topic: str) -> str:
    admin = AdminClient({"bootstrap.servers": bootstrap, "broker.address.family": "v4", "log_level": 0} | LOGINS[login])
    try:
        # This binding has no hook for connections, so a node behind the firewall counts as soon as it is listed.
        nodes = admin.list_topics(timeout=PATIENCE).brokers.values()
        if closed := {f"{node.host}:{node.port}" for node in nodes} - open_addresses:
            return f"failed at the firewall: {closed}"
        admin.create_topics([NewTopic(topic, 1, 1)], request_timeout=PATIENCE)[topic].result()
    except KafkaException as error:
        return "failed " + " ".join(str(error).split())
    return "ok"


def main(login: str, open_addresses: str, bootstraps: str, topic: str) -> None:
    for number, bootstrap in enumerate(bootstraps.split(",")):
        print(create(login, set(open_addresses.split(",")), bootstrap, f"{topic}-{number}"), flush=True)


main(*sys.argv[2:])
